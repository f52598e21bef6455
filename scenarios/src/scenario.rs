//! Loads a scenario file. Invalid settings are errors, and settings that can have no effect are warnings.

mod contradictions;
mod ineffective_faults;
mod ineffective_keys;
mod schema;
mod scripted_workload;

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::path::Path;

use crate::directed::Selection;
use crate::error::{Diagnostic, LoadError};
use crate::fault::{FaultRule, ScenarioContext};
use crate::number::Number;
use crate::reader::{Keys, Layers, Section, Source, TOP_LEVEL};
use crate::settings::FloorRule;
use crate::settings::{
    Cluster, ClusterSettings, DiskSettings, LimitSettings, MEMBERS_MAX, NetworkSettings,
    ServiceSettings, Traffic, TrafficTable,
};
use crate::swarm::Swarm;
use crate::tape::Tape;
use crate::time::Draw;

#[cfg(test)]
pub(crate) use schema::keys;
pub use schema::schema;
pub(crate) use schema::{of_scenario, printed};

/// The number of seeds that a scenario lists for `cargo ci all scenarios`.
pub const FIXED_SEEDS: usize = 3;

/// Validates the requests of a scripted workload, which only a harness can interpret.
pub type CheckScript = fn(&Tape) -> Result<(), String>;

/// One scenario file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Scenario {
    /// The directory and the file name without extension, such as `faults/standard`.
    pub name: String,
    /// A one-line summary of what the scenario tests.
    pub title: String,
    /// The reason why the scenario is worth running.
    pub why: String,
    /// The seeds `cargo ci all scenarios` runs.
    pub seeds: Vec<u64>,
    /// Whether faults may damage the data of a quorum. Members may then stop, but must not return wrong data.
    pub unrestricted: bool,
    /// The number of members, from 1 to 7.
    pub members: Number,
    /// The members' configuration.
    pub cluster: ClusterSettings<Draw>,
    /// The time after the traffic within which all members must agree.
    pub converge_ns: u64,
    /// The members' resource limits and storage options.
    pub limits: LimitSettings<Draw>,
    /// The network's behaviour when no fault is active.
    pub network: NetworkSettings<Draw>,
    /// The disks' behaviour when no fault is active.
    pub disk: DiskSettings<Draw>,
    /// The duration of the traffic and the faults.
    pub duration_ns: u64,
    /// The client workload.
    pub traffic: Traffic<Draw>,
    /// The scripted workload. If `None`, each run generates its operations and watches.
    pub tape: Option<Tape>,
    /// The `[swarm]` settings, with which each seed draws its own faults and operation mix.
    pub swarm: Option<Swarm>,
    /// The faults that the file lists explicitly.
    pub faults: Vec<FaultRule>,
    /// The directed tests that run after the traffic.
    pub directed_tests: Selection,
    /// The limits of the availability checks.
    pub service: ServiceSettings,
    /// The minimum activity that a run must reach to pass.
    pub floor: FloorRule,
    /// Warnings about retired keys, and about settings that cannot have the intended effect.
    pub warnings: Vec<Diagnostic>,
}

impl Scenario {
    /// Returns whether `shrink` wrote the file.
    fn is_shrunk(&self) -> bool {
        self.why.starts_with("Shrunk from a failure")
    }
}

/// Loads a scenario file. `probes` are the probes that the server defines.
pub fn load(path: &Path, probes: &[&str]) -> Result<Scenario, LoadError> {
    read_file(path, probes, None)
}

/// Like [`load`], but also rejects names in `not_examined` that are not among the checks in `guarantees`.
pub fn load_judged(
    path: &Path,
    probes: &[&str],
    guarantees: &[&str],
) -> Result<Scenario, LoadError> {
    read_file(path, probes, Some(guarantees))
}

fn read_file(
    path: &Path,
    probes: &[&str],
    guarantees: Option<&[&str]>,
) -> Result<Scenario, LoadError> {
    let layers =
        Layers::load(&path.display().to_string(), &text_of(path)?, &crate::file::read_text)?;
    read((&layers, &[]), probes, MEMBERS_MAX, &name_of(path), guarantees, |_| Ok(()))
}

/// Returns the text of a scenario file.
pub(crate) fn text_of(path: &Path) -> Result<String, LoadError> {
    let file = path.display().to_string();
    let bytes = crate::file::read(path).map_err(|reason| LoadError::Unreadable {
        file: file.clone(),
        reason: reason.to_string(),
    })?;
    let text = String::from_utf8(bytes).map_err(|error| {
        let at = error.utf8_error().valid_up_to();
        let text = String::from_utf8_lossy(error.as_bytes());
        Diagnostic::at(&file, &text, at..at + 1, "invalid UTF-8".to_owned())
            .remedy("save the file as UTF-8")
    })?;
    Ok(text)
}

/// Returns a scenario's name: its directory and its file name without extension.
pub fn name_of(path: &Path) -> String {
    let stem = path.file_stem().unwrap_or_default().to_string_lossy();
    match path.parent().and_then(Path::file_name) {
        Some(folder) => format!("{}/{stem}", folder.to_string_lossy()),
        None => stem.into_owned(),
    }
}

/// Parses a scenario from its text. `file` is the name to show in errors.
pub fn parse(file: &str, name: &str, text: &str, probes: &[&str]) -> Result<Scenario, LoadError> {
    read(
        (&Layers::load(file, text, &crate::file::read_text)?, &[]),
        probes,
        MEMBERS_MAX,
        name,
        None,
        |_| Ok(()),
    )
}

/// Returns the keys that a scenario's text sets or inherits, down to the second level, such as `traffic.pace`.
pub fn written_keys(file: &str, text: &str) -> Result<BTreeSet<String>, LoadError> {
    Layers::load(file, text, &crate::file::read_text)?.keys()
}

pub(crate) fn check_top_level(root: &Section<'_>, further_keys: &[&str]) -> Result<(), LoadError> {
    let own = schema::keys().into_iter().map(|spec| spec.key);
    root.only(&own.chain(further_keys.iter().copied()).collect::<Vec<_>>())
}

pub(crate) fn read(
    (layers, further_keys): (&Layers, &[&str]),
    probes: &[&str],
    members_max: u32,
    name: &str,
    guarantees: Option<&[&str]>,
    check_script: CheckScript,
) -> Result<Scenario, LoadError> {
    let warnings = &RefCell::default();
    let source = Source { layers, probes, known_keys: schema::known_keys, warnings };
    let table = layers.merged()?;
    let root = Section::new(source, TOP_LEVEL, 0..0, &table);
    check_top_level(&root, further_keys)?;
    let title = root.required("title")?;
    let why = root.required("why")?;
    let Cluster { members, settings: cluster, converge_ns } = Cluster::load(&root, members_max)?;
    let network =
        Keys::read(root.section("network", "[network]")?.as_ref(), NetworkSettings::read_keys)?;
    let TrafficTable { duration_ns, drawn, traffic } =
        Keys::read(root.section("traffic", "[traffic]")?.as_ref(), Traffic::read)?;
    let unrestricted = root.flag("unrestricted")?.unwrap_or(false);
    let context = ScenarioContext {
        members: members.most() as u32,
        voters: (members.most() - cluster.replicas.least()) as u32,
        has_proxy: traffic.calls.proxy_permille.most() > 0,
        has_cache: traffic.cache_clients.most() > 0,
        duration_ns,
        unrestricted,
    };
    let round_trip_ns = network.longest_round_trip_ns();
    let faults = FaultRule::all(&root, context)?;
    let swarm = root.section("swarm", "[swarm]")?;
    let mut scenario = Scenario {
        name: name.to_owned(),
        title,
        why: why.trim().to_owned(),
        seeds: seeds(&root)?,
        unrestricted,
        members,
        cluster,
        converge_ns,
        limits: Keys::read(root.section("limits", "[limits]")?.as_ref(), LimitSettings::read_keys)?,
        network,
        disk: Keys::read(root.section("disk", "[disk]")?.as_ref(), DiskSettings::read_keys)?,
        service: Keys::read(root.section("service", "[service]")?.as_ref(), |keys| {
            ServiceSettings::read(keys, round_trip_ns)
        })?,
        floor: Keys::read(root.section("floor", "[floor]")?.as_ref(), FloorRule::read_keys)?,
        duration_ns,
        traffic,
        tape: None,
        swarm: swarm.map(|section| Keys::read(Some(&section), Swarm::read)).transpose()?,
        faults,
        directed_tests: Selection::read(&root)?,
        warnings: Vec::new(),
    };
    scenario.tape = scripted_workload::read(&root, &scenario, drawn, check_script)?;
    if let Some(swarm) = &mut scenario.swarm {
        swarm.defer_to_fixed_features(&root)?;
    }
    root.advise(contradictions::check(&root, &scenario))?;
    root.advise(ineffective_faults::check(&root, &scenario))?;
    ineffective_keys::check(&root, &scenario)?;
    if let Some(guarantees) = guarantees {
        contradictions::guarantees(&root, guarantees)?;
    }
    scenario.warnings = warnings.take();
    Ok(scenario)
}

fn seeds(root: &Section<'_>) -> Result<Vec<u64>, LoadError> {
    let seeds = root.numbers("seeds", 0..=u64::MAX)?.unwrap_or_else(|| vec![1, 2, 3]);
    if seeds.len() != FIXED_SEEDS {
        return Err(root
            .complain("seeds", format!("`seeds` must have three numbers, but has {}", seeds.len()))
            .remedy("write three, such as `seeds = [1, 2, 3]`")
            .into());
    }
    if let Some(twice) = (1..seeds.len()).find(|at| seeds[..*at].contains(&seeds[*at])) {
        root.warn(
            root.complain("seeds", format!("`seeds` contains {} twice", seeds[twice]))
                .remedy("write three different ones, such as `seeds = [1, 2, 3]`"),
        );
    }
    Ok(seeds)
}
