//! Compresses one response body, within its namespace's shares of a worker's memory and time.

use std::task::{Context, Poll, ready};

use portcullis_model::{ContentCoding, EncoderOptions};

use super::encoder::Encoder;
use crate::budget::{Charge, CpuShare, Priority, Reservation};
use crate::filter::BodyChunk;
use crate::host::Host;
use crate::limits::MAX_COMPRESSION_STEP_BYTES;

pub(super) struct BodyEncoder {
    coding: ContentCoding,
    options: EncoderOptions,
    cpu: CpuShare,
    /// The memory that is reserved for the encoder. It is held from the response head until the end of the body.
    memory: Reservation,
    /// The length that the head stated.
    length: Option<u64>,
    /// `None` until the first chunk, which may be the whole body.
    encoder: Option<Encoder>,
    /// The output so far for the current chunk, which may take several steps.
    output: Vec<u8>,
}

impl BodyEncoder {
    pub(super) fn new(
        coding: ContentCoding,
        options: EncoderOptions,
        host: &impl Host,
        namespace: &str,
    ) -> BodyEncoder {
        let budgets = host.budgets();
        let cpu = budgets.cpu.share(namespace);
        let mut memory = Reservation::new(&budgets.encoders.share(namespace));
        memory.charge_to(host.route_account().map(|account| Charge::new(account, Priority::Optional)));
        BodyEncoder { coding, options, cpu, memory, length: None, encoder: None, output: Vec::new() }
    }

    /// Prepares for a body. Returns its coding, or `None` if there is no memory for an encoder.
    ///
    /// This already waits for the namespace's turn on the CPU, although it compresses nothing yet. Otherwise the response head
    /// would be sent alone while the body waits for that turn, and a short response would take two writes.
    pub(super) fn poll_start(
        &mut self,
        cx: &mut Context<'_>,
        length: Option<u64>,
    ) -> Poll<Option<ContentCoding>> {
        ready!(self.cpu.poll_ready(cx));

        // Start afresh: an error response may replace one that had been started.
        self.memory.set(0);
        self.length = length;
        self.encoder = None;
        self.output = Vec::new();

        let has_memory = self.memory.grow(Encoder::memory(self.coding, self.options, length));
        Poll::Ready(has_memory.then_some(self.coding))
    }

    /// Compresses a chunk in place. After `Pending`, the chunk holds only the input that is left, so call again with the same
    /// chunk. `None` if the encoder fails.
    pub(super) fn poll_encode(&mut self, cx: &mut Context<'_>, chunk: &mut BodyChunk) -> Poll<Option<()>> {
        // If the first chunk is the whole body, its length is known after all.
        if self.encoder.is_none() && chunk.is_last {
            self.length = Some(chunk.data.len() as u64);
        }

        // A large chunk takes several steps, so that other namespaces get their turns in between.
        loop {
            ready!(self.cpu.poll_ready(cx));
            let data = chunk.data.split_to(chunk.data.len().min(MAX_COMPRESSION_STEP_BYTES));
            let ends_body = chunk.is_last && chunk.data.is_empty();
            if self.step(&data, ends_body).is_none() {
                return Poll::Ready(None);
            }
            if chunk.data.is_empty() {
                chunk.data = std::mem::take(&mut self.output).into();
                return Poll::Ready(Some(()));
            }
        }
    }

    /// Compresses some data and appends the result to `output`. `None` if the encoder fails.
    fn step(&mut self, data: &[u8], is_last: bool) -> Option<()> {
        let compressed = self.cpu.run(|| {
            let mut encoder = match self.encoder.take() {
                Some(encoder) => encoder,
                None => Encoder::new(self.coding, self.options, self.length).ok()?,
            };
            if is_last {
                self.memory.set(0);
                return encoder.finish(data).ok();
            }
            let compressed = encoder.compress(data).ok();
            self.encoder = Some(encoder);
            compressed
        })?;

        // Most chunks take a single step, whose output need not be copied.
        if self.output.is_empty() {
            self.output = compressed;
        } else {
            self.output.extend(compressed);
        }
        Some(())
    }
}
