//! Applies one mutation, and checks `diff` against the oracle.

use portcullis_api::field_path::Step;
use portcullis_api::{Diagnostic, ObjectKey, admit};
use portcullis_resolution_testing::fields::edited;
use portcullis_store::Change;
use serde_json::Value;

use super::coverage::Level;
use super::inputs::{Document, Input, InputKind};
use super::misses::{Miss, Misses};
use super::mutations::escaped;
use super::oracle::{Served, VARIANT_NAMES};
use super::schemas::Field;
use crate::diff::{Configuration, Diff};
use crate::offline::{Offline, ServingOptions};

/// The codes of the diagnostics that say that a field has no effect.
const WITHOUT_EFFECT: [&str; 7] = ["PC0351", "PC0352", "PC0354", "PC0355", "PC0454", "PC0473", "PC0520"];

/// An input as it is, and with at most one mutation.
pub(super) struct Trial<'i> {
    input: &'i Input,
    original: Configuration,
    served: Served,
    mutated: Configuration,
    /// The object that differs between the two.
    mutated_object: Option<ObjectKey>,
}

/// Gives a field a value, or removes it.
pub(super) struct Mutation<'m> {
    pub(super) document: &'m Document,
    /// The field that it is meant to cover.
    pub(super) field: &'m Field,
    /// A JSON pointer. An empty one removes the object.
    pub(super) pointer: &'m str,
    pub(super) value: Option<&'m Value>,
}

impl<'i> Trial<'i> {
    pub(super) fn new(input: &'i Input) -> Self {
        let manifests: Vec<String> = input.documents.iter().map(|it| it.value.to_string()).collect();
        let loaded = portcullis_files::read("-".as_ref(), manifests.join("\n---\n").as_bytes());
        let options = ServingOptions {
            rate_limit_service: input.engine.rate_limit_service.clone(),
            applies_patches: input.engine.applies_patches,
            refuses_lua_and_wasm: input.engine.refuses_lua_and_wasm,
            mesh: input.engine.mesh,
        };
        let offline = Offline::from_loaded(loaded, options, |_| input.engine.clone());
        let copy = Offline {
            store: offline.store.clone(),
            sources: offline.sources.clone(),
            admission: offline.admission.clone(),
            resolver: portcullis_resolve::Resolver::new(offline.resolver.engine().clone(), &offline.store),
        };
        Trial {
            input,
            served: Served::of(&offline.resolver),
            original: Configuration::from_files(offline),
            mutated: Configuration::from_files(copy),
            mutated_object: None,
        }
    }

    /// Whether something else is served without an object.
    pub(super) fn depends_on(&mut self, document: &Document) -> bool {
        self.apply(&document.key, Change::Remove(document.key.clone())) != self.served
    }

    /// Takes the mutation back.
    pub(super) fn restore(&mut self) {
        let Some(key) = self.mutated_object.take() else { return };
        let original = self.original.offline().store.get(&key).cloned();
        self.mutated.apply(original.map_or(Change::Remove(key), Change::Put));
    }

    fn apply(&mut self, key: &ObjectKey, change: Change) -> Served {
        self.mutated_object = Some(key.clone());
        self.mutated.apply(change);
        Served::of(&self.mutated.offline().resolver)
    }

    /// Whether the input has an error without any mutation.
    pub(super) fn is_invalid_as_given(&self) -> bool {
        let diagnostics = &self.original.offline().resolver.resolved().diagnostics;
        diagnostics.values().flat_map(|found| found.iter()).any(Diagnostic::is_error)
    }

    /// `known` is what earlier mutations of the field have shown.
    pub(super) fn mutate(&mut self, mutation: &Mutation<'_>, known: Level, misses: &mut Misses) -> Level {
        let Mutation { document, pointer, value, .. } = *mutation;
        let change = if pointer.is_empty() {
            Change::Remove(document.key.clone())
        } else {
            let admitted = admit(edited(&document.value, pointer, value.cloned()));
            let Some(object) = admitted.object else { return Level::Rejected };
            Change::Put(object)
        };
        let served = self.apply(&document.key, change);
        if served == self.served {
            return self.level_without_effect(&document.key, pointer);
        }
        let level = if self.diagnostics().any(Diagnostic::is_error) { Level::Invalid } else { Level::Valid };
        // Errors all have much the same effect, so one for each field is compared.
        if level == Level::Invalid && known >= Level::Invalid {
            return Level::Unchanged;
        }
        misses.compared += 1;
        // The reverse of a removal sets the field. The samples have shown the removal itself.
        let diff = if value.is_none() && self.input.kind != InputKind::Sample {
            Diff::between(&self.mutated, &self.original)
        } else {
            Diff::between(&self.original, &self.mutated)
        };
        if !diff.is_empty() {
            return level;
        }
        if self.served.is_equivalent(&served) {
            misses.needed_exemptions.extend(self.served.needed_exemptions(&served));
        } else if self.served.differs_only_in_variant_names(&served) {
            misses.needed_exemptions.insert(VARIANT_NAMES);
        } else {
            let difference = self.served.first_difference(&served);
            misses.found.push(Miss { mutation: self.describe(mutation), difference });
        }
        self.level_without_effect(&document.key, pointer)
    }

    fn describe(&self, Mutation { document, field, pointer, value }: &Mutation<'_>) -> String {
        let engine = if self.input.engine.is_envoy() { "Envoy" } else { "native" };
        let edit =
            value.map_or("is removed".to_owned(), |value| format!("becomes {:.80}", value.to_string()));
        format!("{field} {edit}, at {}{pointer} in {} ({engine})", document.key, self.input.name)
    }

    /// Those of both configurations.
    fn diagnostics(&self) -> impl Iterator<Item = &Diagnostic> {
        let resolutions = [&self.original, &self.mutated].map(|it| it.offline().resolver.resolved());
        resolutions.into_iter().flat_map(|resolved| resolved.diagnostics.values()).flat_map(|it| it.iter())
    }

    fn level_without_effect(&self, key: &ObjectKey, pointer: &str) -> Level {
        let names_field = |diagnostic: &Diagnostic| {
            let steps = diagnostic.path.steps().iter().map(|step| match step {
                Step::Field(name) | Step::Key(name) => format!("/{}", escaped(name)),
                Step::Index(index) => format!("/{index}"),
            });
            let rest = pointer.strip_prefix(&steps.collect::<String>());
            diagnostic.object.as_ref() == Some(key)
                && rest.is_some_and(|it| it.is_empty() || it.starts_with('/'))
        };
        let mut without_effect = self.diagnostics().filter(|it| WITHOUT_EFFECT.contains(&it.rule.code));
        if without_effect.any(names_field) { Level::Reported } else { Level::Unchanged }
    }
}
