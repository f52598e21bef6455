//! The sample of mutants: its file, its labels, and how its entries are drawn and replaced.

use std::fmt;
use std::path::Path;

use serde::{Deserialize, Serialize};

use super::MutantsArgs;
use super::sites::{Key, Site};

/// The fixed sample's file, size and seed.
const FILE: &str = "ci/mutants.toml";
const SIZE: u16 = 100;
const SEED: &str = "1";

const HEAD: &str = "\
# The fixed sample of `cargo ci mutants`; see docs/contributing/testing.md. Only `--renew` adds or replaces entries.
# A survivor gets a `label` (\"harmful\", \"cost only\" or \"equivalent\") and a `reason`. They are model-labelled.
";

/// What to print about an entry without a site.
pub(super) const STALE: &str = "its code has changed; run `cargo ci mutants --renew`";

/// What a mutant would do to users.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Label {
    Harmful,
    #[serde(rename = "cost only")]
    CostOnly,
    Equivalent,
}

/// An entry of a sample. Its position is its number.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Mutant {
    #[serde(flatten)]
    pub(super) key: Key,
    pub(super) label: Option<Label>,
    pub(super) reason: Option<String>,
    /// `None` if the source has no such site, or the compiler refuses it.
    #[serde(skip)]
    pub(super) site: Option<Site>,
}

impl fmt::Display for Mutant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Key { file, function, change, .. } = &self.key;
        let line = self.site.as_ref().map_or(String::new(), |it| format!(":{}", it.lines.start));
        write!(f, "{file}{line} in {function}: {change}")
    }
}

#[derive(Serialize, Deserialize)]
pub(super) struct Sample {
    #[serde(default, rename = "mutant")]
    pub(super) mutants: Vec<Mutant>,
    /// The replacements for entries without a site, the next one last.
    #[serde(skip)]
    spares: Vec<Mutant>,
}

impl Sample {
    pub(super) fn load(root: &Path) -> Result<Sample, String> {
        let text = std::fs::read_to_string(root.join(FILE)).map_err(|cause| cause.to_string());
        text.and_then(|it| Sample::parse(&it))
            .map_err(|cause| format!("cannot read {FILE}: {cause}"))
    }

    fn parse(text: &str) -> Result<Sample, String> {
        let sample: Sample = toml::from_str(text).map_err(|cause| cause.to_string())?;
        match sample.mutants.iter().find(|it| it.label.is_some() != it.reason.is_some()) {
            Some(mutant) => Err(format!("give both a label and a reason for {mutant}")),
            None => Ok(sample),
        }
    }

    pub(super) fn save(&self, root: &Path) -> Result<(), String> {
        let text = toml::to_string(self).expect("a sample serializes");
        std::fs::write(root.join(FILE), format!("{HEAD}\n{text}"))
            .map_err(|cause| format!("cannot write {FILE}: {cause}"))
    }

    /// Finds each entry's site, and draws the entries that `args` ask for. A fresh sample inherits labels.
    pub(super) fn draw(&mut self, sites: Vec<Site>, args: &MutantsArgs) {
        let is_fresh = args.seed.is_some() || args.sample.is_some();
        let size = sites.len().min(args.sample.unwrap_or(SIZE).into());
        for site in sites {
            match self.mutants.iter_mut().find(|it| it.key == site.key) {
                Some(known) if is_fresh => {
                    self.spares.push(Mutant { site: Some(site), ..known.clone() });
                }
                Some(known) => known.site = Some(site),
                None if is_fresh || args.renew => {
                    let key = site.key.clone();
                    self.spares.push(Mutant { key, site: Some(site), ..Mutant::default() });
                }
                None => {}
            }
        }
        if is_fresh || args.renew {
            let seed = args.seed.as_deref().unwrap_or(SEED);
            self.spares.sort_by_cached_key(|it| super::hash((seed, &it.key)));
            self.mutants.resize_with(size, Mutant::default);
            self.refill();
        }
    }

    /// Replaces the entries that have no site, unless the sample is to stay as it is.
    pub(super) fn refill(&mut self) {
        for mutant in self.mutants.iter_mut().filter(|it| it.site.is_none()) {
            if let Some(spare) = self.spares.pop() {
                *mutant = spare;
            }
        }
    }

    /// Returns each site with its mutant's number.
    pub(super) fn sites(&self) -> Vec<(usize, &Site)> {
        let numbered = self.mutants.iter().enumerate();
        numbered.filter_map(|(id, it)| Some((id, it.site.as_ref()?))).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = r#"mutant = [
        { file = "a.rs", function = "f", change = "skips `gone()`", label = "harmful", reason = "r" },
        { file = "a.rs", function = "f", change = "skips `a()`", repeat = 1, label = "cost only", reason = "r" },
    ]"#;

    fn drawn(args: &MutantsArgs) -> Vec<(Option<usize>, Option<Label>)> {
        let mut sample = Sample::parse(TEXT).unwrap();
        sample.draw(super::super::sites::find("a.rs", "fn f() {\na();\na();\n}").unwrap(), args);
        sample.mutants.into_iter().map(|it| (it.site.map(|it| it.lines.start), it.label)).collect()
    }

    #[test]
    fn only_renewal_replaces_an_entry_and_labels_follow_their_keys() {
        let (fixed, kept) =
            (|| MutantsArgs::fixed(mettle_sweep::Shard::WHOLE), (Some(3), Some(Label::CostOnly)));
        assert_eq!(drawn(&fixed()), [(None, Some(Label::Harmful)), kept]);
        assert_eq!(drawn(&MutantsArgs { renew: true, ..fixed() }), [(Some(2), None), kept]);
        let fresh = drawn(&MutantsArgs { seed: Some("x".into()), ..fixed() });
        assert!(fresh.len() == 2 && fresh.contains(&kept) && fresh.contains(&(Some(2), None)));
    }

    #[test]
    fn the_fixed_sample_is_complete_and_a_label_needs_a_reason() {
        assert_eq!(
            Sample::load(&crate::workspace_root()).unwrap().mutants.len(),
            usize::from(SIZE)
        );
        assert!(Sample::parse(&TEXT.replace("reason", "remark")).is_err());
    }
}
