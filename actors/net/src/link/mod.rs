//! Links between peers: TLS 1.3 with raw public keys, Hello, heartbeats, Bye.
//!
//! ```text
//!  Link::dial ─┐                               ┌─▶ owner: LinkNews (Up, Message, ..., Ended)
//!              ├─▶ connect ─▶ Link ◀──▶ LinkCore   │
//!  listen ─────┘              │  ▲ └───────────┘
//!   (gate)           outgoing ▼  │ InboundFrame
//!                            pump ◀──▶ the peer's
//! ```
//!
//! A link is up once both ends have sent Hello, not once it is connected: with TLS 1.3, the client completes the
//! handshake before the server has checked the client's key.
//!
//! The memory of each link is bounded: one frame that is being read, one message on its way to the owner (the link
//! reads on only once the owner has handled it), and [`Settings::outgoing`] bytes for a peer that does not read.
//!
//! [`Link`] is the actor of one connection, around the state machine [`LinkCore`]. [`Tls`] secures both
//! ends for one identity and one [`Admission`]. A worker's stream is private already, so
//! [`Link::over`] uses it as it is.

mod actor;
mod connect;
mod core;
mod end;
mod gate;
mod listen;
mod plain;
mod pump;
#[cfg(test)]
mod tests;
mod tls;

pub use actor::{
    AllowMessages, ChangeOwner, Close, Established, IsOverdue, Link, LinkEvent, LinkId, LinkNews,
    SendMessage, SendMessageError, Settings, WaitForCapacity,
};
pub use connect::{ByteStream, Securing};
pub use connect::{broke, dialled};
pub use core::{Allowance, Effect, Input, LinkCore, Timing};
pub use end::{End, Stage, TlsFailure};
pub use gate::LinkRecords;
pub use gate::{Occupancy, Quotas, RefusedConnection};
pub use listen::PrivateSocket;
pub use listen::{Listening, SecureListener, listen};
pub use plain::{Duplex, Reception, WORKER, begin, find_line, greet, send_away};
pub use pump::Open;
pub use pump::WireMessage;
pub use tls::{Admission, Tls, TlsError};
