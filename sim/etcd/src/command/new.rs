//! `new`: creates a scenario file from a template.

use std::io::Write as _;
use std::path::Path;

use mettle_scenarios::{catalog, invocation, schema, template};

use crate::args::NewArgs;
use crate::console::Console;
use crate::error::HarnessError;

/// Writes the template under the given name and prints the next commands to try.
pub(crate) fn new(args: &NewArgs, console: Console) -> Result<u8, HarnessError> {
    let name = args.name.trim_end_matches(".toml");
    let name = name.strip_prefix("scenarios/").unwrap_or(name);
    let path = Path::new(catalog::FOLDER).join(format!("{name}.toml"));
    let folder = path.parent().expect("the path is under the scenarios directory");
    let depth = Path::new(name).components().count() - 1;
    let written = std::fs::create_dir_all(folder)
        .and_then(|()| std::fs::File::create_new(&path))
        .and_then(|mut file| file.write_all(template(depth).as_bytes()));
    written.map_err(|cause| HarnessError::NotBegun { path: path.clone(), cause })?;
    // The template's first line points editors to this file.
    let schema_path = Path::new(catalog::FOLDER).join("schema.json");
    if !schema_path.exists() {
        std::fs::write(&schema_path, schema())
            .map_err(|cause| HarnessError::Path { path: schema_path, cause })?;
    }
    let sim = invocation::command();
    console.text(&format!(
        "{}\n  run it       {sim} run {name} --seed 1\n  its faults   {sim} plan {name} --seed 1\n  \
         more seeds   {sim} sweep {name} --seeds 1..20\n  all faults   {sim} faults",
        path.display()
    ));
    Ok(0)
}
