//! Tests that conflict and overlap queries do no further work for a Gateway group that was merged into another.

use portcullis_api::{Kind, ObjectKey, admit};
use portcullis_store::{Change, Store};
use serde_json::{Value, json};

use super::overlaps::Overlaps;
use crate::attachment::gateways::GroupOf;
use crate::attachment::listener_acceptance::Losses;
use crate::base::engine::Engine;
use crate::base::memo::{Memo, Query};
use crate::base::view::View;

fn put(kind: Kind, name: &str, spec: &Value) -> Change {
    let object = json!({"apiVersion": kind.api_version(), "kind": kind.as_str(), "metadata": {"name": name}, "spec": spec});
    Change::Put(admit(object).object.unwrap())
}

/// The number of queries that `query` runs for Gateway `name`. Gateways `a` and `b` share an address, so they form
/// a group, whose key is `a`. Using `b` as the group key simulates a stale one.
fn count_runs<Q: Query>(name: &str, query: impl Fn(ObjectKey) -> Q) -> u64 {
    let class = json!({"controllerName": "portcullis.dev/gateway-controller"});
    let spec =
        json!({"gatewayClassName": "c", "listeners": [{"name": "web", "port": 80, "protocol": "HTTP"}]});
    let (mut store, engine, memo) = (Store::new(), Engine::native_from_files(), Memo::default());
    store.apply([
        put(Kind::GatewayClass, "c", &class),
        put(Kind::Gateway, "a", &spec),
        put(Kind::Gateway, "b", &spec),
    ]);
    let (view, gateway) = (View::new(&store, &engine, &memo), ObjectKey::new(Kind::Gateway, "default", name));
    assert_eq!(view.get(&GroupOf { gateway: gateway.clone() }).members.len(), 2);
    let before = memo.runs();
    view.get(&query(gateway));
    memo.runs() - before
}

/// When groups merge, the barrier queries (see `memo::Barrier`) of each former group run once more. If each read
/// the whole group, the cost would be quadratic.
#[test]
fn barriers_with_a_stale_group_key_do_not_read_the_group() {
    let losses = |group_key| Losses { group_key, port: 80, for_listener_sets: true };
    let overlaps = |group_key| Overlaps { group_key, port: 80 };
    assert!(count_runs("a", losses) > 1 && count_runs("a", overlaps) > 1);
    assert_eq!((count_runs("b", losses), count_runs("b", overlaps)), (1, 1));
}
