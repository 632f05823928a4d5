//! The controller's end of a native fleet with one connected proxy: the translator, the xDS server and a stream.

use std::hint::black_box;
use std::sync::Arc;

use portcullis_ads::{Audience, LocalStream, Node, Server, SnapshotUpdate, Variants, Versions};
use portcullis_model::{Locality, Model};
use portcullis_wire::NativeTranslator;
use prost::Message;

use crate::Outcome;
use crate::counter::ensure;

pub(crate) struct Fleet {
    translator: NativeTranslator,
    server: Server,
    node: Node,
    locality: Locality,
    stream: LocalStream,
}

impl Fleet {
    /// A fleet whose proxy has this model.
    pub(crate) fn start(model: &Arc<Model>) -> Outcome<Fleet> {
        let (server, _) = Server::new();
        let node = Node { id: "default/gw-0".into(), cluster: "default/gw".into(), ..Node::default() };
        let locality = Locality { zone: Some("east".into()), node: Some("node-0".into()) };
        let stream = LocalStream::open(&server, node.clone(), Versions::new());
        let mut fleet = Fleet { translator: NativeTranslator::new(), server, node, locality, stream };
        fleet.publish(model)?;
        Ok(fleet)
    }

    /// Translates a model, encodes the responses that bring the proxy up to date, and handles their ACKs.
    pub(crate) fn publish(&mut self, model: &Arc<Model>) -> Outcome {
        let snapshot = Arc::new(self.translator.update(model).clone());
        self.translator.set_localities([&self.locality]);
        let local = self.translator.snapshot_in(&self.locality).map(Arc::new);
        let variants = Variants::from_iter(local.map(|local| (Arc::clone(&self.node.id), local)));
        self.server.update(
            SnapshotUpdate::new(Audience::Cluster(Arc::clone(&self.node.cluster)), snapshot)
                .variants(variants),
        );
        let responses = std::iter::from_fn(|| self.stream.next_response());
        let bytes: usize = responses.map(|response| black_box(response.encode_to_vec()).len()).sum();
        ensure(bytes > 0, "a change has sent nothing")
    }
}
