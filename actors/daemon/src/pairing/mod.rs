//! Pairing: people make two machines trust each other by comparing a code.
//!
//! ```text
//!  peerd pair ──Local port──▶ LocalHandler ──BeginPairing, CodesCompared──▶ Pairing ──Approve──▶ TrustStore
//!                                                                            │  ▲
//!  links for pairing, accepted at the Status port ──── StatusHandler ────────┼──┘
//!  links for pairing, dialled ◀──────────────────────────────────────────────┘
//! ```
//!
//! Invariants: without a running `peerd pair`, no link for pairing stays open. A nonce is revealed only to a machine
//! that has committed to its own. A key is approved only after people at both machines have confirmed the code.

mod actor;
mod core;
#[cfg(test)]
mod simulation;

pub use actor::{
    BeginPairing, CodesCompared, EndPairing, GetPairingEvents, Pairing, PairingDependencies,
};
