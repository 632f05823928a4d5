//! Selects the records of a DNS response that are about the queried name, directly or through CNAME records (RFC 1034
//! §3.6.2).
//!
//! A response may also have records for unrelated names. Those must be ignored, since they could be forged (RFC 5452 §6).

use hickory_proto::rr::{DNSClass, Name, RData, Record, RecordType};

use crate::limits::MAX_CNAMES;

/// A name, and the names that an answer section's CNAME records lead to from there.
#[doc(hidden)]
pub struct CnameChain<'a> {
    answers: &'a [Record],
    names: Vec<&'a Name>,
}

impl<'a> CnameChain<'a> {
    /// Follows the CNAME records from `name`, in whatever order they are listed.
    #[must_use]
    pub fn new(name: &'a Name, answers: &'a [Record]) -> CnameChain<'a> {
        let mut names = vec![name];
        let mut current = name;
        while names.len() <= MAX_CNAMES
            && let Some(target) = cname_target(current, answers)
        {
            names.push(target);
            current = target;
        }
        CnameChain { answers, names }
    }

    /// The name at the end of the chain. `None` if there is no CNAME record, or if the chain exceeds the limit, which
    /// includes any loop.
    pub(crate) fn target(&self) -> Option<&'a Name> {
        if self.names.len() > MAX_CNAMES {
            return None;
        }

        // The first name is the queried one, not a target.
        self.names.iter().skip(1).next_back().copied()
    }

    /// The records of this type that belong to a name of the chain.
    pub fn records(&self, kind: RecordType) -> impl Iterator<Item = &'a Record> {
        self.answers.iter().filter(move |record| {
            record.record_type() == kind
                && record.dns_class == DNSClass::IN
                && self.names.contains(&&record.name)
        })
    }
}

/// The target of the CNAME record for `name` among `answers`.
fn cname_target<'a>(name: &Name, answers: &'a [Record]) -> Option<&'a Name> {
    answers.iter().find_map(|record| match &record.data {
        RData::CNAME(target) if record.name == *name && record.dns_class == DNSClass::IN => Some(&target.0),
        _ => None,
    })
}
