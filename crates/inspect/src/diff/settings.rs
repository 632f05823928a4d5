//! Compares the settings that apply to one sample request in the old and the new configuration (the two *sides*), and
//! describes the differences.
//!
//! `diff` must not miss a change just because nobody wrote a description for some field. So the typed values are
//! compared, and not their descriptions. Either a value is compared as a whole, by [`Comparison::fields`], or it is
//! destructured by a pattern that names every field. A field that is added later then fails to compile until it is
//! compared too.
//!
//! Each difference becomes a *statement* about an *aspect*, such as "authorization" or "backend". A *hidden* value,
//! such as a credential, is compared but never shown.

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

/// Prefixes that are dropped from the paths of fields in the output. They reflect our internal structs, and mean
/// nothing to the user.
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
    /// The objects that cause the change: the policies, certificates and EndpointSlices that differ.
    pub(super) causes: Both<BTreeSet<Origin>>,
}

/// A comparison in progress of what the two sides do with one sample (their `treatments`). Each submodule adds the
/// methods for one group of settings.
struct Comparison<'c, 'e> {
    configurations: Both<&'c Configuration>,
    treatments: &'c Both<Treatment<'e>>,
    changes: SettingChanges,
    /// How many values have differed so far.
    difference_count: usize,
    /// Set while a filter that comes from a policy is compared: the prefix of the paths of the policy fields that
    /// configure the filter. `secret_sources` uses it to find the policies whose Secrets a hidden value may come from.
    policy_field_prefix: Option<&'static str>,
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
            difference_count: 0,
            policy_field_prefix: None,
        };
        comparison.compare_described("result", &treatments.map(|treatment| treatment.result), |_, result| {
            result.to_string()
        });
        comparison.listener();
        comparison.rule();
        comparison.authorization();
        comparison.backends();
        if comparison.difference_count > 0 {
            comparison.add_edited_policies();
        }
        comparison.changes
    }

    pub(super) fn is_empty(&self) -> bool {
        self.statements.old.is_empty() && self.statements.new.is_empty() && self.hidden.is_empty()
    }
}

impl Comparison<'_, '_> {
    /// Records a statement that holds on only one side.
    fn state(&mut self, side: Side, aspect: &'static str, value: String) {
        self.difference_count += 1;
        self.changes.statements.get_mut(side).insert(Statement { aspect, value });
    }

    fn state_policy_field(&mut self, side: Side, field: &EffectiveField) {
        self.state(
            side,
            "policy",
            format!("{} {}: {}", field.origin.kind, field.path, shown_field(&field.value)),
        );
    }

    /// Records a change whose values are not shown.
    fn state_hidden(&mut self, aspect: &'static str, value: String) {
        self.difference_count += 1;
        self.changes.hidden.insert(Statement { aspect, value });
    }

    /// Runs `compare`, and returns whether it found a difference.
    fn differs(&mut self, compare: impl FnOnce(&mut Self)) -> bool {
        let before = self.difference_count;
        compare(self);
        self.difference_count > before
    }

    /// Runs `compare`. If it finds a difference, the protection of this category, if any, counts as changed.
    fn compare_protection(&mut self, category: Option<ProtectionCategory>, compare: impl FnOnce(&mut Self)) {
        let differs = self.differs(compare);
        if differs && let Some(category) = category {
            self.changes.protections.insert(category);
        }
    }

    /// Compares a value, and describes each side's version with `describe`. If the values differ but their descriptions
    /// are the same, the statement only says that the aspect has changed.
    fn compare_described<T: PartialEq>(
        &mut self,
        aspect: &'static str,
        values: &Both<Option<T>>,
        describe: impl Fn(Side, &T) -> String,
    ) {
        if values.old == values.new {
            return;
        }

        let texts = values.map_with_side(|side, value| value.as_ref().map(|value| describe(side, value)));
        if texts.old == texts.new {
            self.state_hidden("changed", format!("the {aspect}"));
            return;
        }
        for (side, text) in texts.sides() {
            if let Some(text) = text {
                self.state(side, aspect, text.clone());
            }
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

    /// Returns a line for each field that differs and may be shown. Differences in hidden values are recorded directly.
    fn field_lines<T: PartialEq + Serialize>(
        &mut self,
        aspect: &str,
        path: &str,
        values: &Both<T>,
    ) -> Both<Vec<String>> {
        if values.old == values.new {
            return Both::default();
        }

        let trees_in_form =
            |form| Some(Both { old: tree(&values.old, form).ok()?, new: tree(&values.new, form).ok()? });
        let Some(readable) = trees_in_form(Form::Readable) else {
            self.state_unnamed_change(aspect, path);
            return Both::default();
        };

        let differences = Differences::between(path, &readable);
        for hidden_values in &differences.hidden {
            self.compare_hidden(*hidden_values);
        }

        // The values differ, but no visible difference was found. The readable form also redacts values that merely
        // look like credentials, so the change may be in one of those. Compare the exact form to find out.
        if !differences.has_shown() {
            let exact = trees_in_form(Form::Exact);
            let differs_exactly = exact.is_none_or(|exact| Differences::between(path, &exact).has_shown());
            if differs_exactly {
                self.state_unnamed_change(aspect, path);
            }
        }
        differences.shown
    }

    /// Records a change of a value that can be neither shown nor named.
    fn state_unnamed_change(&mut self, aspect: &str, path: &str) {
        let description = format!("a value that is not shown, of the {aspect} {path}");
        self.state_hidden("changed", description.trim_end().to_owned());
    }

    /// Records that a hidden value has changed. If the value comes from a Secret that is missing and was replaced by a
    /// placeholder, its content is unknown, and this records that it may have changed.
    fn compare_hidden(&mut self, values: Both<Option<&Hidden>>) {
        let Both { old: Some(old), new: Some(new) } = values else {
            if let Some(value) = values.old.or(values.new) {
                self.state_hidden("changed", value.name.to_owned());
            }
            return;
        };

        let objects = Both { old, new }.map_with_side(|side, value| self.secret_sources(side, value));
        let placeholders: Both<BTreeSet<&Origin>> = objects.map_with_side(|side, objects| {
            objects.iter().filter(|object| self.configurations.get(side).defined(object).is_none()).collect()
        });

        // Placeholders with the same name have the same content. So if both sides use the same placeholders (or none),
        // any difference in content is real.
        if placeholders.old == placeholders.new {
            if old.content != new.content {
                self.state_hidden("changed", new.name.to_owned());
            }
            return;
        }

        // When files are compared with a cluster, it is normal that the files lack a Secret which the cluster has. If
        // both refer to the same Secret, report nothing.
        let is_same_reference = objects.old == objects.new && new.provider == Provider::Object;
        if self.compares_cluster_with_files() && is_same_reference {
            return;
        }

        let unknown: Vec<String> =
            placeholders.old.symmetric_difference(&placeholders.new).map(ToString::to_string).collect();
        let names = unknown.join(", ");
        self.state_hidden("may change", format!("{}, since the content of {names} is unknown", new.name));
    }

    /// The Secrets and ConfigMaps that a hidden value may be read from. If the model does not name them, they are those
    /// that the value's policies refer to.
    fn secret_sources(&self, side: Side, value: &Hidden) -> BTreeSet<Origin> {
        if value.provider == Provider::Inline || !value.objects.is_empty() {
            return value.objects.clone();
        }

        let prefix = self.policy_field_prefix.unwrap_or_default();
        let fields = self.treatments.get(side).policies().flat_map(|policy| &policy.fields);
        let configuring_fields = fields.filter(|field| field.path.starts_with(prefix));
        let policies: BTreeSet<&Origin> = configuring_fields.map(|field| &field.origin).collect();
        policies.into_iter().flat_map(|policy| self.configurations.get(side).data_objects(policy)).collect()
    }

    /// Whether a cluster is compared with files, which as a rule lack some of its Secrets.
    fn compares_cluster_with_files(&self) -> bool {
        self.configurations.old.is_live_cluster() != self.configurations.new.is_live_cluster()
    }

    /// Adds the edited policies to `causes`: those with a field that the other side lacks, or has with another value.
    fn add_edited_policies(&mut self) {
        let fields: Both<Vec<&EffectiveField>> =
            self.treatments.map(|treatment| treatment.policies().flat_map(|policy| &policy.fields).collect());
        for (side, side_fields) in fields.sides() {
            let other_fields = fields.get(side.other());
            for field in side_fields {
                if !other_fields.iter().any(|other| is_same_field(field, other)) {
                    self.changes.causes.get_mut(side).insert(field.origin.clone());
                }
            }
        }
    }
}

/// Whether two fields of policies are the same. The names of their policies do not count.
fn is_same_field(one: &EffectiveField, other: &EffectiveField) -> bool {
    one.path == other.path && one.value == other.value && one.origin.kind == other.origin.kind
}
