//! The daemon's configuration.

mod layers;
mod network;
mod settings;

pub use layers::{NAME, PeerdConfig, Set, help, load};
pub use network::{resolve, udp};
pub use settings::{Log, Settings, Web, Work};
