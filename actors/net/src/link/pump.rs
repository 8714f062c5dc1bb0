//! Moves the bytes of a link: reads frames for its actor, writes what the actor queued, and closes the stream so that
//! the last frames arrive.

use std::io;
use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;

use actix::Recipient;
use bytes::BytesMut;
use flotilla_messages::wire::{Codec, Limits};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::time::timeout;

use super::connect::{ByteStream, CLOSED_UNEXPECTEDLY, broke};
use super::end::End;
use super::frame::{InboundFrame, NextRead, WireMessage};
use super::outgoing::{Closing, Outgoing};

/// Maximum time for a closed link to send what is queued, and again to wait until the peer closes.
const LINGER: Duration = Duration::from_secs(1);
/// Maximum number of bytes read and discarded from a peer that keeps sending after the end.
const MAX_DRAINED_BYTES: usize = 1 << 20;
/// The number of bytes by which the receive buffer grows.
const BUFFER_GROWTH_BYTES: usize = 16 << 10;
/// A larger receive buffer is released once it is empty; in bytes.
const MAX_IDLE_BUFFER_BYTES: usize = 256 << 10;

/// Runs until the link is closed by its actor, or the actor is gone. `held` is dropped once the stream is closed.
pub async fn pump<M: WireMessage, H>(
    stream: Box<dyn ByteStream>,
    outgoing: Rc<Outgoing>,
    link: Recipient<InboundFrame<M>>,
    held: H,
) {
    let (mut reader, mut writer) = tokio::io::split(stream);
    let how = {
        let mut reading = pin!(read(&mut reader, &link));
        let mut writing = pin!(write(&mut writer, &outgoing));
        tokio::select! {
            biased;
            written = &mut writing => match written {
                Ok(()) => outgoing.closed().await,
                Err(error) => {
                    // The peer may have sent the reason why it closed.
                    let _ = timeout(LINGER, reading).await;
                    let _ = link.send(InboundFrame::Broke(broke(&error))).await;
                    Closing::AtOnce
                }
            },
            how = closed(&outgoing) => how,
            () = &mut reading => {
                // The reader has passed the end to the actor, which now closes the link.
                match timeout(LINGER, &mut writing).await {
                    Ok(Ok(())) => outgoing.closed().await,
                    _ => Closing::AtOnce,
                }
            }
        }
    };
    if how == Closing::Sent {
        let _ = timeout(LINGER, close(&mut reader, &mut writer)).await;
    }
    drop(held);
}

/// Waits until the link is closed, and then for as long as sending the queued bytes may take.
async fn closed(outgoing: &Outgoing) -> Closing {
    if outgoing.closed().await == Closing::Sent {
        tokio::time::sleep(LINGER).await;
    }
    Closing::AtOnce
}

/// Closes the sending side, then reads until the peer closes. Closing a socket with unread data resets the connection,
/// and the peer may lose what was sent last.
async fn close(
    reader: &mut (impl AsyncRead + Unpin),
    writer: &mut (impl AsyncWrite + Unpin),
) -> io::Result<()> {
    writer.shutdown().await?;
    let mut scrap = [0; 4096];
    let mut drained = 0;
    while drained < MAX_DRAINED_BYTES {
        match reader.read(&mut scrap).await? {
            0 => break,
            read => drained += read,
        }
    }
    Ok(())
}

async fn write(writer: &mut (impl AsyncWrite + Unpin), outgoing: &Outgoing) -> io::Result<()> {
    while let Some(bytes) = outgoing.next().await {
        writer.write_all(&bytes).await?;
        writer.flush().await?;
    }
    Ok(())
}

async fn read<M: WireMessage>(
    reader: &mut (impl AsyncRead + Unpin),
    link: &Recipient<InboundFrame<M>>,
) {
    let mut codec = Codec::new(Limits::GREETING);
    let mut buffer = BytesMut::new();
    let mut greeting = true;
    loop {
        let frame = if greeting {
            codec
                .decode(&mut buffer)
                .map(|frame| frame.map(InboundFrame::Greeting))
        } else {
            codec
                .decode(&mut buffer)
                .map(|frame| frame.map(InboundFrame::Packet))
        };
        let frame = match frame {
            Ok(Some(frame)) => frame,
            Ok(None) => match more(reader, &mut buffer).await {
                Ok(0) => InboundFrame::Broke(End::Cut(CLOSED_UNEXPECTEDLY.into())),
                Ok(_) => InboundFrame::Progress,
                Err(error) => InboundFrame::Broke(broke(&error)),
            },
            Err(error) => InboundFrame::Broke(End::Violated(error.to_string())),
        };
        // The answer comes once the actor, or its owner, has handled the frame: a link is read no faster than its owner
        // handles messages.
        match link.send(frame).await {
            Ok(NextRead::Greeting) => {}
            Ok(NextRead::Packets(limits)) => {
                greeting = false;
                codec.set_limits(limits);
            }
            Ok(NextRead::Stop) | Err(_) => return,
        }
    }
}

/// Reads what has arrived into the buffer. The buffer grows by what has arrived, never by what a frame claims.
async fn more(reader: &mut (impl AsyncRead + Unpin), buffer: &mut BytesMut) -> io::Result<usize> {
    if buffer.is_empty() && buffer.capacity() > MAX_IDLE_BUFFER_BYTES {
        *buffer = BytesMut::new();
    }
    buffer.reserve(BUFFER_GROWTH_BYTES);
    reader.read_buf(buffer).await
}
