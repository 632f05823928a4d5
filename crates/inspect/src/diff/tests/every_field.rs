//! If a mutation of any field or annotation changes what is served, `diff` is not empty.
//!
//! The fields come from the schemas and from the tables of ingress-nginx's settings. Each must be covered, which means that one of
//! its mutations changed the model and `diff` saw it, or be left out for a reason. With `--nocapture` the test prints the counts.
//! Each field is mutated in a sample on each engine, and in a case of the resolver.
//!
//! Read in this order: `schemas` (the fields), `inputs` (the configurations), `mutations`, `oracle` (whether the model
//! differs), `trial` (one mutation), `misses` (with `unnoticed.yaml`), `coverage` (with `left_out.yaml`).

mod built_in_kinds;
mod coverage;
mod inputs;
mod misses;
mod mutations;
mod oracle;
mod schemas;
mod trial;

use portcullis_api::Kind;

use self::coverage::{Coverage, Level};
use self::inputs::{Document, Input, InputKind};
use self::misses::Misses;
use self::mutations::{OtherValues, Place, places};
use self::schemas::Schemas;
use self::trial::{Mutation, Trial};

#[test]
#[ignore = "computes for a long time"]
fn a_mutation_of_any_field_that_changes_the_model_is_a_difference() {
    let schemas = Schemas::read();
    let inputs = inputs::all(&schemas);
    let values = OtherValues::new(&schemas, &inputs);
    let mut run = Run { schemas: &schemas, values, coverage: Coverage::default(), misses: Misses::default() };
    for input in &inputs {
        run.mutate(input, Pass::Change);
    }
    for input in inputs.iter().filter(|input| input.kind == InputKind::Sample) {
        run.mutate(input, Pass::Set);
    }

    let report = run.coverage.report(&schemas);
    println!("{}\n{}", run.misses.summary(), report.summary);
    let failures = [run.misses.failures(), report.failures].concat();
    assert!(failures.is_empty(), "{} failures:\n{}", failures.len(), failures.join("\n"));
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Pass {
    /// Changes and removes the fields that an input has.
    Change,
    /// Sets those that it lacks, if no input has shown their effect.
    Set,
}

struct Run<'r> {
    schemas: &'r Schemas,
    values: OtherValues<'r>,
    coverage: Coverage,
    misses: Misses,
}

impl Run<'_> {
    fn mutate(&mut self, input: &Input, pass: Pass) {
        // An input is only resolved if it has a field that is still wanted.
        let mut trial = None;
        for document in input.mutated_documents() {
            let holds_data = matches!(document.key.kind, Kind::Secret | Kind::ConfigMap);
            let mut is_unused = None;
            let mut places = places(self.schemas, document);
            if pass == Pass::Set {
                places = places.iter().flat_map(|place| place.absent_children(self.schemas)).collect();
            }
            for place in places.into_iter().filter(|place| input.mutates(&place.field)) {
                // What the same data comes to depends on the field that refers to it.
                let is_always_wanted = input.kind == InputKind::Sample && place.is_data(self.schemas);
                if !is_always_wanted && !self.coverage.wants(&place, input, self.schemas) {
                    continue;
                }
                let trial = trial.get_or_insert_with(|| Trial::new(input));
                // Most of such a case is unreachable, in more ways than the oracle knows.
                if input.kind == InputKind::Case && trial.is_invalid_as_given() {
                    return;
                }
                if holds_data && *is_unused.get_or_insert_with(|| !trial.depends_on(document)) {
                    break;
                }
                let level = self.mutate_place(trial, input, document, &place);
                self.coverage.record(&place, input, level);
            }
            if let Some(trial) = &mut trial {
                trial.restore();
            }
        }
    }

    /// Tries mutations until one has a valid effect. The samples of the native engine begin with other values, and the other
    /// inputs with the removal.
    fn mutate_place(
        &mut self,
        trial: &mut Trial<'_>,
        input: &Input,
        document: &Document,
        place: &Place<'_>,
    ) -> Level {
        let others = self.values.of(place);
        let mut values: Vec<_> = others.values.iter().map(Some).collect();
        if place.value.is_some() {
            let removes_first = input.engine.is_envoy() || input.kind == InputKind::Case;
            values.insert(if removes_first { 0 } else { values.len() }, None);
        }
        let tries_all = others.are_variants && input.kind == InputKind::Sample && !input.engine.is_envoy();
        let known = self.coverage.level(&place.field);
        let mut level = Level::Rejected;
        let mut has_other_value = false;
        for value in values {
            let mutation = Mutation { document, field: &place.field, pointer: &place.pointer, value };
            let shown = trial.mutate(&mutation, known.max(level), &mut self.misses);
            has_other_value |= value.is_some() && shown != Level::Rejected;
            level = level.max(shown);
            if level == Level::Reported || (level == Level::Valid && !tries_all) {
                break;
            }
        }
        // Admission allows some fields one value, or ties it to the fields beside them, as with the `type` of a union.
        let is_fixed =
            place.value.is_some() && (others.are_variants || !others.values.is_empty()) && !has_other_value;
        if is_fixed && known.max(level) < Level::WithParent {
            level = level.max(self.remove_parent(trial, document, place).min(Level::WithParent));
        }
        level
    }

    /// Removes the nearest object around a field that admission allows to be absent.
    fn remove_parent(&mut self, trial: &mut Trial<'_>, document: &Document, place: &Place<'_>) -> Level {
        let parents = place.pointer.rmatch_indices('/').filter_map(|(end, _)| place.pointer.get(..end));
        let mut levels = parents.map(|pointer| {
            let mutation = Mutation { document, field: &place.field, pointer, value: None };
            trial.mutate(&mutation, Level::NotMutated, &mut self.misses)
        });
        levels.find(|level| *level != Level::Rejected).unwrap_or(Level::Rejected)
    }
}
