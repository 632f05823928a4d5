//! A consumer namespace travels as its listener's `hostname`, which is where 0.2.0 reads and writes it.

use portcullis_ads::ProxySupport;
use portcullis_model::{ConsumerNamespace, FilterKinds};
use serde::Deserialize;

use super::first_release::{sent, served_by, with_listener};
use super::*;

/// What a proxy of 0.2.0 selects a frontend's listener by.
#[derive(Deserialize)]
struct ReleasedListener {
    hostname: HostPattern,
}

#[test]
fn a_consumer_namespace_is_sent_as_the_hostname_and_decoded_from_it() {
    let proxy = ProxySupport::with_filters(FilterKinds::ALL);
    for (owner, hostname, consumer, on_the_wire) in
        [("Service", "", Some("shop"), "shop"), ("Service", "", None, ""), ("Gateway", "shop", None, "shop")]
    {
        let hostname = HostPattern::parse(hostname);
        let consumer = consumer.map(ConsumerNamespace::new);
        let model = with_listener(|listener| {
            listener.id.owner = origin(owner, 0);
            listener.hostname = hostname.clone();
            listener.consumer_namespace = consumer.clone();
        });

        let resources = sent(&model, ResourceType::NativeListener, proxy);
        let released: ReleasedListener = ciborium::from_reader(&resources[0].body[..]).expect("a listener");
        assert_eq!(released.hostname, HostPattern::parse(on_the_wire), "{owner} {consumer:?}");

        let decoded = served_by(&model, proxy);
        assert_eq!((&decoded.hostname, &decoded.consumer_namespace), (&hostname, &consumer), "{owner}");
    }
}
