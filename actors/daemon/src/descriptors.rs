//! Divides the file descriptors, so that connections from the network cannot take those that the Local port, files
//! and jobs need.

use flotilla_net::link::Quotas;
use flotilla_os::machine::allow_open_files;

/// The quotas of the Local port. All its links have the same key.
const LOCAL: Quotas = Quotas {
    half_open: 64,
    links: 128,
    per_key: 128,
    strangers: 0,
};
/// Descriptors kept for the daemon's own files and sockets, and two for each connection to its page.
const OWN: usize = 192;
/// Descriptors kept for each job slot.
const PER_JOB: usize = 10;

/// The quotas that fit into a limit of open files.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PortQuotas {
    /// For each of Work and Status.
    pub network: Quotas,
    /// For each listener of the Local port.
    pub local: Quotas,
}

impl PortQuotas {
    /// Raises this process's soft limit of open files as far as needed and allowed, and returns the quotas that fit.
    pub fn afford(network: Quotas, jobs: u16) -> Self {
        let wanted = Self {
            network,
            local: LOCAL,
        };
        let needed = (wanted.descriptors() + kept(jobs)) as u64;
        let available = allow_open_files(needed);
        let quotas = wanted.within(usize::try_from(available).unwrap_or(usize::MAX), jobs);
        if quotas != wanted {
            let links = quotas.network.links;
            log::info!(
                "the limit of {available} open files (ulimit -n) allows only {links} links on each port"
            );
        }
        quotas
    }

    /// Returns the descriptors that full ports take: Work, Status, as many for dialled links, and two local listeners.
    fn descriptors(self) -> usize {
        let of = |quotas: Quotas| quotas.half_open + quotas.links;
        3 * of(self.network) + 2 * of(self.local)
    }

    fn within(self, limit: usize, jobs: u16) -> Self {
        // However many jobs there are, they are of no use without ports.
        let available = limit.saturating_sub(kept(jobs)).max(limit / 2);
        if available >= self.descriptors() {
            return self;
        }
        Self {
            network: shrunk(self.network, available / 4),
            local: shrunk(self.local, available / 8),
        }
    }
}

fn kept(jobs: u16) -> usize {
    OWN + PER_JOB * usize::from(jobs)
}

/// Reduces the quotas of a listener to this many descriptors. Strangers never get all the links.
fn shrunk(quotas: Quotas, descriptors: usize) -> Quotas {
    let half_open = quotas.half_open.min(descriptors / 2);
    let links = quotas.links.min(descriptors - half_open);
    Quotas {
        half_open,
        links,
        strangers: quotas.strangers.min(links / 2),
        ..quotas
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    proptest::proptest! {
        #[test]
        fn full_ports_leave_descriptors_for_files_and_jobs(limit in 64..8000_usize, jobs in 1..256_u16) {
            let wanted = PortQuotas { network: Quotas::default(), local: LOCAL };
            let quotas = wanted.within(limit, jobs);
            assert!(quotas.descriptors() + kept(jobs).min(limit / 2) <= limit);
            assert!(quotas.local.links > 0 && quotas.network.links > quotas.network.strangers);
            assert!(quotas == wanted || limit < wanted.descriptors() + kept(jobs));
        }
    }
}
