//! Formats amounts for users.

/// Formats a size in bytes: `980 bytes`, `12.3 kB`, `4.0 MB`, `10.7 GB`.
pub fn bytes(count: u64) -> String {
    match count {
        0..1000 => format!("{count} bytes"),
        1000..1_000_000 => format!("{:.1} kB", count as f64 / 1e3),
        1_000_000..1_000_000_000 => format!("{:.1} MB", count as f64 / 1e6),
        _ => format!("{:.1} GB", count as f64 / 1e9),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_read_well() {
        assert_eq!(
            [980, 12_345, 4_000_000, 10 << 30].map(bytes),
            ["980 bytes", "12.3 kB", "4.0 MB", "10.7 GB"]
        );
    }
}
