//! The UDP flow table: after any sequence of new flows, responses and removals, it agrees with a simple reference
//! model and stays within its limit.
//!
//! The first byte of the input is the limit. Each further byte encodes an event and a client.

use std::cell::Cell;
use std::rc::Rc;

use portcullis_proxy::{FlowTable, FlowsFull};

/// A flow, numbered in order of creation.
#[derive(Debug)]
struct Flow {
    number: usize,
    has_response: Cell<bool>,
}

/// The reference model: all flows with their clients, oldest first.
#[derive(Default)]
struct Model {
    flows: Vec<(u8, Rc<Flow>)>,
}

impl Model {
    fn index_of(&self, client: u8) -> Option<usize> {
        self.flows.iter().position(|(owner, _)| *owner == client)
    }

    /// Makes room for a client's new flow and returns the evicted flow, if any.
    fn make_room(&mut self, client: u8, limit: usize) -> Result<Option<usize>, FlowsFull> {
        let evicted = match self.index_of(client) {
            None if self.flows.len() < limit => return Ok(None),
            None => self.flows.iter().position(|(_, flow)| !flow.has_response.get()).ok_or(FlowsFull)?,
            Some(existing) => existing,
        };
        Ok(Some(self.flows.remove(evicted).1.number))
    }
}

pub(crate) fn run(input: &[u8]) {
    let Some((limit, events)) = input.split_first() else { return };
    let limit = usize::from(limit % 8);
    let (mut table, mut model) = (FlowTable::new(limit), Model::default());
    let mut created: Vec<(u8, Rc<Flow>)> = Vec::new();
    for event in events {
        let client = event >> 4;
        // 0 and 1 start a flow, 2 records a response, and 3 removes a flow.
        match event & 3 {
            0 | 1 => {
                let make = || Rc::new(Flow { number: created.len(), has_response: Cell::new(false) });
                let result = table.begin(client, make, |flow| flow.has_response.get());
                let evicted = result.as_ref().map(|began| began.displaced.as_ref().map(|flow| flow.number));
                assert_eq!(evicted.map_err(|full| *full), model.make_room(client, limit));
                if let Ok(began) = result {
                    model.flows.push((client, Rc::clone(&began.flow)));
                    created.push((client, began.flow));
                }
            }
            2 => table.get(&client).into_iter().for_each(|flow| flow.has_response.set(true)),
            // Remove the client's latest flow, or an earlier one that was already evicted.
            _ => {
                let back = usize::from(event >> 2 & 3);
                let Some((_, flow)) = created.iter().rev().filter(|(owner, _)| *owner == client).nth(back)
                else {
                    continue;
                };
                let position =
                    model.index_of(client).filter(|index| Rc::ptr_eq(&model.flows[*index].1, flow));
                assert_eq!(table.end(&client, |stored| Rc::ptr_eq(stored, flow)), position.is_some());
                position.map(|index| model.flows.remove(index));
            }
        }
        assert_agreement(&table, &model, limit);
    }
}

fn assert_agreement(table: &FlowTable<u8, Rc<Flow>>, model: &Model, limit: usize) {
    assert!(table.len() <= limit);
    assert_eq!(table.len(), model.flows.len());
    assert_eq!(table.iter().count(), table.len());
    for (client, flow) in &model.flows {
        assert!(table.get(client).is_some_and(|stored| Rc::ptr_eq(stored, flow)));
    }
}
