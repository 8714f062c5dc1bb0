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
//! | file | holds |
//! |---|---|
//! | `core` | the lifecycle of a link: a state machine without clock, socket or actor |
//! | `end` | the ways in which a link can end, as text for users |
//! | `actor` | [`Link`], the actor around the core, and the events that it sends to its owner |
//! | `frame` | the frames that the reader sends to the actor, and its answers |
//! | `pump` | reads and writes the stream, and closes it so that the last frames arrive |
//! | `outgoing` | the queue of bytes to be sent |
//! | `connect` | turns an address or a socket into a secured stream |
//! | `plain` | links to workers, over streams that are private already |
//! | `tls` | [`Tls`]: both ends of TLS for one identity and one [`Admission`] |
//! | `gate` | quotas, and a record of refused connections |
//! | `half_open` | which unfinished connection gives way to a new one |
//! | `listen` | the accept loop |
//! | `unix` | unix sockets of one user |
//! | `records` | [`LinkRecords`]: what is remembered beyond a single link |
//! | `open` | [`Open`]: a counter of open connections |

mod actor;
mod connect;
mod core;
#[cfg(test)]
mod core_tests;
mod end;
mod frame;
mod gate;
mod half_open;
mod listen;
mod open;
mod outgoing;
mod plain;
mod pump;
mod records;
#[cfg(test)]
mod tests;
mod tls;
mod unix;

pub use actor::{
    AllowMessages, ChangeOwner, Close, Established, IsOverdue, Link, LinkEvent, LinkId, LinkNews,
    SendMessage, SendMessageError, Settings, WaitForCapacity,
};
pub use connect::ByteStream;
pub use connect::{broke, dialled};
pub use core::{Allowance, Effect, Input, LinkCore, Timing};
pub use end::{End, KEY_NOT_TRUSTED, KEY_REPLACED, SHUTTING_DOWN, Stage, words_of_peer};
pub use frame::WireMessage;
pub use gate::{Occupancy, Quotas, RefusedConnection};
pub use listen::{Listening, SecureListener, listen};
pub use open::Open;
pub use plain::{Duplex, WORKER, begin, find_line, greet};
pub use records::LinkRecords;
pub use tls::{Admission, Tls, TlsError};
pub use unix::PrivateSocket;
