//! Compares the typed values that apply to a sample in two configurations, and then puts their differences into words.
//!
//! Whether there is a change never depends on the words. A value is either compared whole, by [`Comparison::fields`], or
//! taken apart by a pattern that names each of its fields, so that a new one does not compile until it is compared.

mod authorization;
mod backends;
mod filters;
mod headers;
mod listener;
mod rule;

use std::collections::BTreeSet;

use portcullis_model::{EffectiveField, Origin, ProtectionCategory};
use serde::Serialize;

use super::treatment::Treatment;
use super::values::{Differences, Form, Hidden, Provider, tree};
use super::{Both, Configuration, Side, Statement};
use crate::credentials::shown_field;

/// The prefixes of paths that only say where the model keeps a setting.
const STRUCTURAL_PREFIXES: [&str; 3] = ["client.", "tuning.", "policy."];

/// What differs for one sample.
#[derive(Debug, Default)]
pub(super) struct SettingChanges {
    /// What holds on only one side.
    pub(super) statements: Both<BTreeSet<Statement>>,
    /// The changes of values that are not shown.
    pub(super) hidden: BTreeSet<Statement>,
    /// The kinds of protection whose settings differ.
    pub(super) protections: BTreeSet<ProtectionCategory>,
    /// The policies, certificates and EndpointSlices that differ.
    pub(super) authors: Both<BTreeSet<Origin>>,
}

struct Comparison<'c, 'e> {
    configurations: Both<&'c Configuration>,
    treatments: &'c Both<Treatment<'e>>,
    changes: SettingChanges,
    /// How many values have differed so far.
    count: usize,
    /// While a filter from a policy is compared: the prefix of the fields that configure it.
    policy_field: Option<&'static str>,
}

impl SettingChanges {
    pub(super) fn between(
        treatments: &Both<Treatment<'_>>,
        configurations: Both<&Configuration>,
    ) -> SettingChanges {
        let mut comparison = Comparison {
            configurations,
            treatments,
            changes: SettingChanges::default(),
            count: 0,
            policy_field: None,
        };
        comparison.worded("result", &treatments.map(|it| it.result), |_, result| result.to_string());
        comparison.listener();
        comparison.rule();
        comparison.authorization();
        comparison.backends();
        if comparison.count > 0 {
            comparison.add_edited_policies();
        }
        comparison.changes
    }

    pub(super) fn is_empty(&self) -> bool {
        self.statements.old.is_empty() && self.statements.new.is_empty() && self.hidden.is_empty()
    }
}

impl Comparison<'_, '_> {
    fn state(&mut self, side: Side, aspect: &'static str, value: String) {
        self.count += 1;
        self.changes.statements.get_mut(side).insert(Statement { aspect, value });
    }

    fn state_policy_field(&mut self, side: Side, field: &EffectiveField) {
        self.state(
            side,
            "policy",
            format!("{} {}: {}", field.origin.kind, field.path, shown_field(&field.value)),
        );
    }

    fn state_hidden(&mut self, aspect: &'static str, value: String) {
        self.count += 1;
        self.changes.hidden.insert(Statement { aspect, value });
    }

    /// Whether any value differs that `compare` compares.
    fn differs(&mut self, compare: impl FnOnce(&mut Self)) -> bool {
        let before = self.count;
        compare(self);
        self.count > before
    }

    /// Compares settings that are those of a protection, if there is a category.
    fn of_protection(&mut self, category: Option<ProtectionCategory>, compare: impl FnOnce(&mut Self)) {
        if self.differs(compare) {
            self.changes.protections.extend(category);
        }
    }

    /// Compares a value that has words of its own.
    fn worded<T: PartialEq>(
        &mut self,
        aspect: &'static str,
        values: &Both<Option<T>>,
        words: impl Fn(Side, &T) -> String,
    ) {
        if values.old == values.new {
            return;
        }
        let texts = values.map_with_side(|side, value| value.as_ref().map(|value| words(side, value)));
        if texts.old == texts.new {
            return self.state_hidden("changed", format!("the {aspect}"));
        }
        for (side, text) in texts.sides() {
            text.iter().for_each(|text| self.state(side, aspect, text.clone()));
        }
    }

    /// Compares all fields of a value, and names those that differ. Their paths begin with `path`.
    fn fields<T: PartialEq + Serialize>(&mut self, aspect: &'static str, path: &str, values: &Both<T>) {
        let lines = self.field_lines(aspect, path, values);
        for (side, lines) in lines.sides() {
            for line in lines {
                let short = STRUCTURAL_PREFIXES.iter().find_map(|prefix| line.strip_prefix(prefix));
                self.state(side, aspect, short.unwrap_or(line).to_owned());
            }
        }
    }

    /// The fields that differ and may be shown. It states the others itself.
    fn field_lines<T: PartialEq + Serialize>(
        &mut self,
        aspect: &str,
        path: &str,
        values: &Both<T>,
    ) -> Both<Vec<String>> {
        if values.old == values.new {
            return Both::default();
        }
        let trees =
            |form| Some(Both { old: tree(&values.old, form).ok()?, new: tree(&values.new, form).ok()? });
        let unnamed = || format!("a value that is not shown, of the {aspect} {path}").trim_end().to_owned();
        let Some(readable) = trees(Form::Readable) else {
            self.state_hidden("changed", unnamed());
            return Both::default();
        };
        let differences = Differences::between(path, &readable);
        differences.hidden.iter().for_each(|values| self.hidden(*values));
        // A credential without a mark is redacted in the readable form.
        let differs_exactly =
            || trees(Form::Exact).is_none_or(|exact| Differences::between(path, &exact).has_shown());
        if !differences.has_shown() && differs_exactly() {
            self.state_hidden("changed", unnamed());
        }
        differences.shown
    }

    /// States that a hidden value has changed, or that this is not known.
    fn hidden(&mut self, values: Both<Option<&Hidden>>) {
        let Both { old: Some(old), new: Some(new) } = values else {
            let only = values.old.or(values.new);
            return only.iter().for_each(|only| self.state_hidden("changed", only.name.to_owned()));
        };
        let objects = Both { old, new }.map_with_side(|side, value| self.providers(side, value));
        let unknown: Both<BTreeSet<&Origin>> = objects.map_with_side(|side, objects| {
            objects.iter().filter(|object| self.configurations.get(side).defined(object).is_none()).collect()
        });
        let has_same_objects = objects.old == objects.new;
        // The placeholders of one name are equal, but say nothing about a real object or one with another name.
        if unknown.old == unknown.new {
            if old.content != new.content {
                self.state_hidden("changed", new.name.to_owned());
            }
        } else if !(self.has_one_cluster() && has_same_objects && new.provider == Provider::Object) {
            let names = unknown.old.symmetric_difference(&unknown.new).map(ToString::to_string);
            let names = names.collect::<Vec<_>>().join(", ");
            self.state_hidden("may change", format!("{}, since the content of {names} is unknown", new.name));
        }
    }

    /// The Secrets and ConfigMaps that a hidden value may be read from. Where the model does not say, they are those
    /// that its policies refer to.
    fn providers(&self, side: Side, value: &Hidden) -> BTreeSet<Origin> {
        if value.provider == Provider::Inline || !value.objects.is_empty() {
            return value.objects.clone();
        }
        let prefix = self.policy_field.unwrap_or_default();
        let fields = self.treatments.get(side).policies().flat_map(|policy| &policy.fields);
        let own_fields = fields.filter(|field| field.path.starts_with(prefix));
        let policies: BTreeSet<&Origin> = own_fields.map(|field| &field.origin).collect();
        policies.into_iter().flat_map(|policy| self.configurations.get(side).data_objects(policy)).collect()
    }

    /// Whether a cluster is compared with files, which as a rule lack some of its Secrets.
    fn has_one_cluster(&self) -> bool {
        self.configurations.old.is_cluster() != self.configurations.new.is_cluster()
    }

    /// Adds the policies with a field that the other side lacks, or has with another value.
    fn add_edited_policies(&mut self) {
        let fields: Both<Vec<&EffectiveField>> =
            self.treatments.map(|it| it.policies().flat_map(|policy| &policy.fields).collect());
        let is_same = |one: &EffectiveField, other: &EffectiveField| {
            one.path == other.path && one.value == other.value && one.origin.kind == other.origin.kind
        };
        for (side, own) in fields.sides() {
            let others = fields.get(side.other());
            let edited = own.iter().filter(|field| !others.iter().any(|other| is_same(field, other)));
            self.changes.authors.get_mut(side).extend(edited.map(|field| field.origin.clone()));
        }
    }
}
