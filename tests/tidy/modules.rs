//! Checks the imports between the modules of each crate.
//!
//! A module imports another if its code names an item that the other defines. Paths are followed
//! through re-exports, which are not imports themselves. Tests and simulations do not count.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::PathBuf;
use std::sync::LazyLock;

use super::{EDGES, crate_dir, sources};

/// Pairs of a module and one that it imports, as paths without `crate::`.
type Imports = BTreeSet<(String, String)>;

/// A child that is a directory counts as one module, with everything in it.
#[test]
fn children_of_a_directory_form_no_cycle() {
    let mut found = BTreeSet::new();
    for (name, _) in EDGES {
        let cycles = cycles(&between_siblings(&imports_of(name)));
        found.extend(cycles.iter().map(|cycle| format!("{name}: {cycle}")));
    }
    assert!(found.is_empty(), "siblings that import each other: {found:#?}");
}

/// A file in a cycle cannot be understood on its own. It may use the items of its parents.
#[test]
fn files_form_no_cycle() {
    let mut found = BTreeSet::new();
    for (name, _) in EDGES {
        let mut imports = imports_of(name);
        imports.retain(|(module, imported)| !module.starts_with(&format!("{imported}::")));
        found.extend(cycles(&imports).iter().map(|cycle| format!("{name}: {cycle}")));
    }
    assert!(found.is_empty(), "files that import each other: {found:#?}");
}

/// The table at the top of these crates lists their modules from top to bottom.
#[test]
fn modules_import_only_from_those_below_them() {
    for name in ["campaign", "checkers", "cluster", "diagnosis", "nemesis", "workloads"] {
        let text = fs::read_to_string(crate_dir(name).join("src/lib.rs")).expect("a source file");
        let cells =
            text.lines().filter_map(|line| line.strip_prefix("//! | `")?.split(" | ").next());
        let names = cells.flat_map(|cell| cell.split(", "));
        let order: Vec<_> =
            names.map(|it| it.trim_matches(['`', '/']).trim_end_matches(".rs")).collect();
        let position = |module: &str| {
            let position = order.iter().position(|it| *it == module);
            position.unwrap_or_else(|| panic!("{name} does not list {module}"))
        };
        for (module, imported) in top_level(&imports_of(name)) {
            assert!(position(&module) < position(&imported), "{name}: {module} imports {imported}");
        }
    }
}

/// A new module in these directories belongs in one of their groups.
#[test]
fn grouped_directories_have_few_children() {
    const MAX_CHILDREN: usize = 15;
    for (name, path) in [
        ("checkers", "src"),
        ("checkers", "src/lanes"),
        ("cluster", "src"),
        ("diagnosis", "src"),
        ("nemesis", "src"),
        ("rig", "src/plan"),
        ("rig", "src/run"),
    ] {
        let count = fs::read_dir(crate_dir(name).join(path)).expect("a directory").count();
        assert!(count <= MAX_CHILDREN, "{name}/{path} has {count} children, over {MAX_CHILDREN}");
    }
}

#[test]
fn only_the_judge_imports_legacy_checks() {
    for (module, imported) in top_level(&imports_of("checkers")) {
        assert!(imported != "legacy" || module == "judge", "{module} imports legacy");
    }
}

#[test]
fn cycle_is_found_through_re_exports_and_after_tests() {
    let cycles_with = |code: &str| {
        let modules = [
            ("crate", "mod a;\nmod b;\nuse a::Alias;"),
            ("crate::a", "mod inner;\npub use inner::Item as Alias;"),
            ("crate::a::inner", "use crate::b::Other;"),
            ("crate::b", code),
        ];
        let modules = modules.map(|(path, text)| (path.to_owned(), text.to_owned()));
        cycles(&top_level(&imports(&modules.into()))).len()
    };
    for code in [
        "use crate::Alias;",
        "use super::{\n    a::Alias,\n};",
        "fn f() {\n    crate::a::Alias::new();\n}",
        "#[cfg(test)]\nmod tests;\nuse crate::Alias;",
        "#[cfg(test)]\nimpl Other {\n    fn f() {}\n}\nuse crate::Alias;",
    ] {
        assert_eq!(cycles_with(code), 1, "{code}");
    }
    for code in [
        "// crate::Alias",
        "pub use crate::a::Alias;",
        "#[cfg(test)]\nmod tests {\n    use crate::Alias;\n}",
    ] {
        assert_eq!(cycles_with(code), 0, "{code}");
    }
}

#[test]
fn cycle_between_siblings_is_found_at_any_depth() {
    let cycles_with = |module: &str, imported: &str| {
        let imports = [("a::b::first", "a::c::inner"), (module, imported)];
        let imports = imports.map(|(from, to)| (from.to_owned(), to.to_owned()));
        Vec::from_iter(cycles(&between_siblings(&imports.into())))
    };
    assert_eq!(cycles_with("a::c", "a::b::second"), ["a::b a::c"]);
    assert_eq!(cycles_with("a::c::other::deep", "a::b"), ["a::b a::c"]);
    for (module, imported) in [
        ("a::c::inner", "a"),
        ("a::c::inner", "a::c"),
        ("a", "a::b::first"),
        ("a::c::inner", "a::bb"),
        ("a::c::inner", "d::b"),
    ] {
        assert!(cycles_with(module, imported).is_empty(), "{module} imports {imported}");
    }
}

fn imports_of(name: &str) -> Imports {
    static ALL: LazyLock<BTreeMap<&str, Imports>> = LazyLock::new(|| {
        let sources = sources();
        EDGES.iter().map(|(name, _)| (*name, read_imports(name, &sources))).collect()
    });
    ALL[name].clone()
}

fn read_imports(name: &str, sources: &[PathBuf]) -> Imports {
    let directory = crate_dir(name).join("src");
    let modules = sources.iter().filter_map(|file| {
        let path = file.strip_prefix(&directory).ok()?.with_extension("");
        let parts = path.iter().filter_map(|part| part.to_str());
        let parts = parts.filter(|part| !["lib", "mod"].contains(part));
        let module = parts.fold("crate".to_owned(), |parent, part| parent + "::" + part);
        let is_omitted =
            |part: &str| part.ends_with("tests") || ["main", "simulation"].contains(&part);
        let text = fs::read_to_string(file).expect("a source file");
        (!module.split("::").any(is_omitted)).then_some((module, text))
    });
    imports(&modules.collect())
}

/// Returns the imports within a crate, given the source of each of its modules.
fn imports(modules: &BTreeMap<String, String>) -> Imports {
    // The target of each name that a `use` has put into a module, and the paths that modules need.
    let (mut aliases, mut used) = (BTreeMap::new(), Vec::new());
    for (module, text) in modules {
        let mut lines = production_lines(text).into_iter();
        while let Some(line) = lines.next() {
            let statement = line.split_once("use ").filter(|(visibility, _)| {
                visibility.is_empty() || (visibility.starts_with("pub") && !line.contains("fn "))
            });
            let Some((visibility, tree)) = statement else {
                used.extend(inline_paths(line).map(|it| (module, absolute_path(module, it))));
                continue;
            };
            let mut tree = tree.to_owned();
            while !tree.contains(';') {
                tree += lines.next().expect("the end of a use statement");
            }
            for leaf in use_leaves(tree.trim_end_matches(';')) {
                let path = absolute_path(module, leaf.split(' ').next().unwrap_or_default());
                let name = leaf.rsplit([' ', ':']).next().unwrap_or_default();
                aliases.insert(format!("{module}::{name}"), path.clone());
                used.extend(visibility.is_empty().then_some((module, path)));
            }
        }
    }
    let import = |(module, path): &(&String, String)| {
        let imported = defining_module(path, modules, &aliases);
        let [from, to] = [*module, &imported].map(|it| it.strip_prefix("crate::"));
        (from != to).then_some((from?.to_owned(), to?.to_owned()))
    };
    used.iter().filter_map(import).collect()
}

/// Returns the module that defines `path`. An item of another crate belongs to the module that
/// imports it.
fn defining_module(
    path: &str,
    modules: &BTreeMap<String, String>,
    aliases: &BTreeMap<String, String>,
) -> String {
    let (mut path, mut followed) = (path, BTreeSet::new());
    loop {
        let (mut module, mut parts) = ("crate".to_owned(), path.split("::").skip(1));
        let item = parts.find_map(|part| {
            let item = format!("{module}::{part}");
            if !modules.contains_key(&item) {
                return Some(item);
            }
            module = item;
            None
        });
        // Names of other crates can look like aliases of each other.
        match item.and_then(|it| aliases.get(&it)).filter(|it| followed.insert(*it)) {
            Some(target) => path = target,
            None => return module,
        }
    }
}

/// Returns the trimmed lines of `source`, without comments and the items for tests.
fn production_lines(source: &str) -> Vec<&str> {
    let (mut kept, mut test_indent) = (Vec::new(), None);
    for line in source.lines() {
        let code = line.trim_start();
        let indent = Some(line.len() - code.len());
        if code.starts_with("//") {
            continue;
        }
        if test_indent.is_some() {
            // rustfmt ends an item at the indentation at which it starts. A line of JSON in a
            // string can have that indentation too.
            let is_end = code.ends_with([';', '}', ',']) && !code.starts_with('{');
            test_indent.take_if(|it| Some(*it) == indent && is_end);
        } else if code == "#[cfg(test)]" {
            test_indent = indent;
        } else {
            kept.push(code);
        }
    }
    kept
}

/// Returns the paths in `line` that start at the crate or at a parent. An exported macro names,
/// with `$crate`, the public paths that its callers need.
fn inline_paths(line: &str) -> impl Iterator<Item = &str> {
    let line = if line.contains("crate::") || line.contains("super::") { line } else { "" };
    let words = line.split(|c: char| !c.is_alphanumeric() && !"_:$".contains(c));
    words.filter(|word| word.starts_with("crate::") || word.starts_with("super::"))
}

/// Replaces each import with one between the two siblings that contain its modules. Omits imports
/// between a module and its own parents.
fn between_siblings(imports: &Imports) -> Imports {
    let siblings = |(from, to): &(String, String)| {
        let depth = from.split("::").zip(to.split("::")).position(|(from, to)| from != to)?;
        let ancestor = |path: &str| path.split("::").take(depth + 1).collect::<Vec<_>>().join("::");
        Some((ancestor(from), ancestor(to)))
    };
    imports.iter().filter_map(siblings).collect()
}

fn top_level(imports: &Imports) -> Imports {
    between_siblings(imports).into_iter().filter(|(module, _)| !module.contains("::")).collect()
}

/// Returns each set of modules that all import each other, directly or not.
fn cycles(imports: &Imports) -> BTreeSet<String> {
    let mut direct = BTreeMap::<&str, Vec<&str>>::new();
    for (module, imported) in imports {
        direct.entry(module).or_default().push(imported);
    }
    let reached_from = |module| {
        let (mut seen, mut next) = (BTreeSet::new(), vec![module]);
        while let Some(module) = next.pop() {
            next.extend(direct.get(module).into_iter().flatten().filter(|it| seen.insert(**it)));
        }
        seen
    };
    let reached: BTreeMap<_, _> = direct.keys().map(|it| (*it, reached_from(*it))).collect();
    let cycle_of = |(module, others): (&&str, &BTreeSet<&str>)| {
        let leads_back = |other: &&str| reached.get(other).is_some_and(|it| it.contains(module));
        others.iter().copied().filter(leads_back).collect::<Vec<_>>().join(" ")
    };
    reached.iter().map(cycle_of).filter(|cycle| !cycle.is_empty()).collect()
}

/// Expands `a::{b, c as d}` to `a::b` and `a::c as d`.
fn use_leaves(tree: &str) -> Vec<String> {
    let (mut prefixes, mut leaves) = (Vec::new(), Vec::new());
    for piece in tree.split_inclusive(['{', '}', ',']) {
        let text = piece.trim_end_matches(['{', '}', ',']).trim();
        if piece.ends_with('{') {
            prefixes.push(text);
        } else if !text.is_empty() {
            leaves.push(prefixes.concat() + text);
        }
        if piece.ends_with('}') {
            prefixes.pop();
        }
    }
    leaves
}

/// Resolves a path that `module` uses.
fn absolute_path(module: &str, path: &str) -> String {
    let mut parts: Vec<&str> = module.split("::").collect();
    for part in path.split("::") {
        match part {
            "crate" => parts.truncate(1),
            "super" => parts.truncate(parts.len().saturating_sub(1)),
            "self" => {}
            _ => parts.push(part),
        }
    }
    parts.join("::")
}
