//! Finds the mutation sites in a source file.
//!
//! Constants, tests, invariant checks, planted bugs and reports to the simulator have no sites.
//! Neither do macro arguments, which covers assertions and logs, but also the arms of `select!`.

use std::ops::Range;

use serde::{Deserialize, Serialize};
use syn::spanned::Spanned;
use syn::visit::{self, Visit};
use syn::{Attribute, BinOp, Expr, Stmt};

/// Stands for the mutant's number in the text of an edit.
pub(super) const ID: &str = "MUTANT_ID";

/// Code that starts with one of these only reports to the simulator.
const REPORTS: [&str; 5] = ["probe::", "sim_report::", "fact(", "talk(", "trace_message("];

/// Code or a function's name that contains one of these has no effect in production.
const FOR_SIMULATOR: [&str; 8] = [
    "planted!",
    "cfg!(",
    "probe::",
    "invariants",
    "check_after_",
    "tell_standing",
    "report_digest",
    "_for_simulator",
];

/// Names a site in a way that survives edits to other code.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(super) struct Key {
    /// The path in the workspace.
    pub(super) file: String,
    pub(super) function: String,
    pub(super) change: String,
    /// The number of earlier sites with the same function and change, if there are any.
    repeat: Option<usize>,
}

/// One possible mutant.
#[derive(Clone, Debug)]
pub(super) struct Site {
    pub(super) key: Key,
    pub(super) lines: Range<usize>,
    /// The bytes of the mutated expression or statement, and the texts to put before and after them.
    pub(super) bytes: Range<usize>,
    pub(super) around: [String; 2],
    /// Bytes between two operands, and the text that replaces them.
    pub(super) between: Option<(Range<usize>, &'static str)>,
}

pub(super) fn find(path: &str, text: &str) -> Result<Vec<Site>, String> {
    let file = syn::parse_file(text).map_err(|cause| format!("cannot parse {path}: {cause}"))?;
    let mut finder = Finder { path, text, scope: Vec::new(), sites: Vec::new() };
    finder.visit_file(&file);
    Ok(finder.sites)
}

struct Finder<'a> {
    path: &'a str,
    text: &'a str,
    /// The names of the enclosing modules, types and functions.
    scope: Vec<String>,
    sites: Vec<Site>,
}

fn bytes(node: &impl Spanned) -> Range<usize> {
    node.span().byte_range()
}

/// Returns whether an expression is a `let`, or a chain of conditions with one. It then cannot be wrapped.
fn binds(expr: &Expr) -> bool {
    match expr {
        Expr::Let(_) => true,
        Expr::Binary(it) => binds(&it.left) || binds(&it.right),
        _ => false,
    }
}

/// Returns whether a block holds nothing but macro calls, which are probes, logs and assertions.
fn only_reports(block: &syn::Block) -> bool {
    let is_report =
        |call: &syn::Macro| call.path.segments.last().is_some_and(|it| it.ident != "select");
    block.stmts.iter().all(|statement| match statement {
        Stmt::Macro(it) => is_report(&it.mac),
        Stmt::Expr(Expr::Macro(it), _) => is_report(&it.mac),
        _ => false,
    })
}

/// Returns whether code starts with an attribute that keeps it out of production builds.
fn is_not_in_production(code: &str) -> bool {
    let condition = code.strip_prefix("#[cfg(").unwrap_or_default().trim_start_matches("all(");
    ["test", "madsim", "planted", "doc"].iter().any(|it| condition.starts_with(it))
}

impl Finder<'_> {
    fn source(&self, node: &impl Spanned) -> &str {
        &self.text[bytes(node)]
    }

    /// Returns a node's source on one line, shortened.
    fn quote(&self, node: &impl Spanned) -> String {
        let line = self.source(node).split_whitespace().collect::<Vec<_>>().join(" ");
        if line.len() > 70 { format!("`{line:.69}…`") } else { format!("`{line}`") }
    }

    fn is_for_simulator(&self, node: &impl Spanned) -> bool {
        FOR_SIMULATOR.iter().any(|word| self.source(node).contains(word))
    }

    /// Returns the name of a function that can have sites.
    fn function(&self, attributes: &[Attribute], signature: &syn::Signature) -> Option<String> {
        let is_searched = signature.constness.is_none()
            && !self.is_for_simulator(&signature.ident)
            && !attributes.iter().any(|it| self.source(it).contains("planted bug"));
        self.name(attributes, &signature.ident).filter(|_| is_searched)
    }

    /// Returns an item's name without its generic arguments, if production builds have the item.
    fn name(&self, attributes: &[Attribute], name: &impl Spanned) -> Option<String> {
        let is_built = !attributes.iter().any(|it| is_not_in_production(self.source(it)));
        self.source(name).split('<').next().filter(|_| is_built).map(str::to_owned)
    }

    /// Searches an item, if it has a name.
    fn enter(&mut self, name: Option<String>, search: impl FnOnce(&mut Self)) {
        if let Some(name) = name {
            self.scope.push(name);
            search(self);
            self.scope.pop();
        }
    }

    fn add(&mut self, node: &impl Spanned, change: String, around: [String; 2]) -> &mut Site {
        let lines = node.span().start().line..node.span().end().line + 1;
        let function = self.scope.join("::");
        let same =
            self.sites.iter().filter(|it| it.key.function == function && it.key.change == change);
        let repeat = Some(same.count()).filter(|count| *count > 0);
        let key = Key { file: self.path.to_owned(), function, change, repeat };
        self.sites.push(Site { key, lines, bytes: bytes(node), around, between: None });
        self.sites.last_mut().expect("a site was just added")
    }

    /// Adds a site that replaces an expression's value. The expression is still evaluated.
    fn replace(&mut self, expr: &Expr, value: &str, change: String) {
        if !binds(expr) {
            self.add(
                expr,
                change,
                [format!("crate::mutant::choose({ID}, "), format!(", {value})")],
            );
        }
    }

    /// Adds a site that evaluates two operands once, as `l` and `r`, and then picks one of two results.
    fn pick(&mut self, expr: &Expr, operands: Operands, results: [String; 2], change: String) {
        // An operand that is kept across an `await` can make the future unusable.
        if self.source(expr).contains(".await") {
            return;
        }
        let (Operands { open, between, close }, [original, mutated]) = (operands, results);
        let choice = format!("crate::mutant::choose({ID}, {original}, {mutated})");
        let around = [format!("(match {open}"), format!("{close} {{ (l, r) => {choice} }})")];
        self.add(expr, change, around).between = Some(between);
    }

    fn binary(&mut self, expr: &Expr, it: &syn::ExprBinary) {
        let (operator, whole) = (self.source(&it.op).to_owned(), self.quote(expr));
        let becomes = |other: &str| format!("`{operator}` becomes `{other}` in {whole}");
        match it.op {
            BinOp::Lt(_) | BinOp::Le(_) | BinOp::Gt(_) | BinOp::Ge(_) => {
                let other = operator.strip_suffix('=').map_or(format!("{operator}="), Into::into);
                let operands =
                    Operands { open: "(&(", between: (bytes(&it.op), "), &("), close: "))" };
                let results = [&operator, &other].map(|operator| format!("*l {operator} *r"));
                self.pick(expr, operands, results, becomes(&other));
            }
            BinOp::Eq(_) | BinOp::Ne(_) => {
                let around = [format!("crate::mutant::negate({ID}, "), ")".to_owned()];
                self.add(expr, becomes(if operator == "==" { "!=" } else { "==" }), around);
            }
            BinOp::And(_) | BinOp::Or(_) => {
                let (neutral, between) = if operator == "&&" {
                    ("true", ", true) &&")
                } else {
                    ("false", ", false) ||")
                };
                let change = format!("drops {}", self.quote(&it.left));
                if binds(expr) {
                    self.replace(&it.left, neutral, change);
                } else {
                    let before = format!("crate::mutant::whole({ID}, crate::mutant::left({ID}, ");
                    let site = self.add(expr, change, [before, format!(", {neutral})")]);
                    site.between = Some((bytes(&it.op), between));
                }
                self.replace(&it.right, neutral, format!("drops {}", self.quote(&it.right)));
            }
            BinOp::Add(_) | BinOp::Sub(_) if self.source(&it.right) == "1" => {
                self.replace(&it.right, "0", format!("drops `{operator} 1` from {whole}"));
            }
            _ => {}
        }
    }

    fn min_or_max(&mut self, expr: &Expr, it: &syn::ExprMethodCall) {
        let (name, other) = if it.method == "min" { ("min", "max") } else { ("max", "min") };
        // The call's closing parenthesis becomes that of the tuple.
        let call =
            it.dot_token.span.byte_range().start..it.paren_token.span.open().byte_range().end;
        let operands = Operands { open: "(", between: (call, ", "), close: "" };
        let change = format!("`{name}` becomes `{other}` in {}", self.quote(expr));
        self.pick(expr, operands, [name, other].map(|it| format!("l.{it}(r)")), change);
    }

    fn is_skippable(&self, expr: &Expr) -> bool {
        match expr {
            Expr::Try(it) => self.is_skippable(&it.expr),
            Expr::Call(it) => self.source(&it.func) != "drop",
            Expr::MethodCall(_) | Expr::Await(_) | Expr::Assign(_) | Expr::Binary(_) => true,
            _ => false,
        }
    }
}

/// The texts that turn an expression's two operands into a tuple.
struct Operands {
    open: &'static str,
    between: (Range<usize>, &'static str),
    close: &'static str,
}

impl Visit<'_> for Finder<'_> {
    fn visit_item(&mut self, item: &syn::Item) {
        let name = match item {
            syn::Item::Fn(it) => self.function(&it.attrs, &it.sig),
            syn::Item::Impl(it) => self.name(&it.attrs, &it.self_ty),
            syn::Item::Trait(it) => self.name(&it.attrs, &it.ident),
            syn::Item::Mod(it) => self.name(&it.attrs, &it.ident),
            _ => None,
        };
        self.enter(name, |finder| visit::visit_item(finder, item));
    }

    fn visit_impl_item(&mut self, item: &syn::ImplItem) {
        if let syn::ImplItem::Fn(it) = item {
            self.enter(self.function(&it.attrs, &it.sig), |finder| finder.visit_block(&it.block));
        }
    }

    fn visit_trait_item(&mut self, item: &syn::TraitItem) {
        if let syn::TraitItem::Fn(it) = item {
            self.enter(self.function(&it.attrs, &it.sig), |finder| finder.visit_trait_item_fn(it));
        }
    }

    fn visit_type(&mut self, _: &syn::Type) {}

    fn visit_stmt(&mut self, statement: &Stmt) {
        let code = self.source(statement).trim_start_matches("crate::");
        if is_not_in_production(code) || REPORTS.iter().any(|it| code.starts_with(it)) {
            return;
        }
        if let Stmt::Expr(expr, Some(_)) = statement
            && self.is_skippable(expr)
            && !self.is_for_simulator(expr)
        {
            let around = [format!("if !crate::mutant::is_on({ID}, true) {{ "), " }".to_owned()];
            self.add(statement, format!("skips {}", self.quote(expr)), around);
        }
        visit::visit_stmt(self, statement);
    }

    fn visit_expr(&mut self, expr: &Expr) {
        match expr {
            Expr::If(it) if self.is_for_simulator(&it.cond) => {
                return it.else_branch.iter().for_each(|(_, other)| self.visit_expr(other));
            }
            Expr::If(it) if it.else_branch.is_none() && only_reports(&it.then_branch) => return,
            Expr::If(it) => {
                for value in ["true", "false"] {
                    let change = format!("{} is always {value}", self.quote(&it.cond));
                    self.replace(&it.cond, value, change);
                }
            }
            Expr::Binary(it) => self.binary(expr, it),
            Expr::MethodCall(it)
                if it.args.len() == 1 && (it.method == "min" || it.method == "max") =>
            {
                self.min_or_max(expr, it);
            }
            _ => {}
        }
        visit::visit_expr(self, expr);
    }
}

/// Returns a file's text with the sites applied. `sites` has each site with its mutant's number.
pub(super) fn apply(text: &str, sites: &[(usize, &Site)]) -> String {
    // Edits at the same byte are ordered so that they nest: inner sites close first and open last.
    let mut edits = Vec::new();
    for (id, Site { bytes, around: [before, after], between, .. }) in sites {
        // Of two sites on the same bytes, one that splits its operands must be the inner one.
        let depth = (-(bytes.len() as i64), between.is_some(), *id as i64);
        let reversed = (-depth.0, !depth.1, -depth.2);
        let numbered = |text: &str| text.replace(ID, &id.to_string());
        edits.push((bytes.end, 0, reversed, 0, numbered(after)));
        edits.push((bytes.start, 1, depth, 0, numbered(before)));
        edits.extend(between.iter().map(|(at, new)| (at.start, 2, depth, at.len(), numbered(new))));
    }
    edits.sort();
    let (mut result, mut done) = (String::new(), 0);
    for (at, _, _, removed, inserted) in edits {
        result.extend([&text[done..at], &inserted]);
        done = at + removed;
    }
    result + &text[done..]
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = r#"
const LIMIT: u64 = 4 + 1;
fn f(&mut self, é: u64) {
    if é < self.last.min(9) - 1 && let Some(x) = g() { self.cut(x)?; }
    if self.term == 0 { probe::fact(a < b); }
    if planted!("bug") { self.term = 0; }
    if a < b { probe!("a"); }
    a || b
}
#[cfg(test)]
mod tests { fn t() { g(); } }
"#;

    #[test]
    fn only_production_code_has_sites() {
        let sites = find("a.rs", TEXT).unwrap();
        let lines: Vec<_> =
            sites.iter().map(|it| format!("{} {}\n", it.lines.start, it.key.change)).collect();
        expect_test::expect![[r"
            4 drops `é < self.last.min(9) - 1`
            4 `<` becomes `<=` in `é < self.last.min(9) - 1`
            4 drops `- 1` from `self.last.min(9) - 1`
            4 `min` becomes `max` in `self.last.min(9)`
            4 skips `self.cut(x)?`
            5 `self.term == 0` is always true
            5 `self.term == 0` is always false
            5 `==` becomes `!=` in `self.term == 0`
            8 drops `a`
            8 drops `b`
        "]]
        .assert_eq(&lines.concat());
    }

    #[test]
    fn a_key_does_not_depend_on_other_code() {
        let text = "#[cfg(not(madsim))] impl<T> Log<T> { fn cut() { a(); fact(b); a(); } }";
        let last = |text: &str| find("a.rs", text).unwrap().pop().unwrap().key;
        assert_eq!(find("a.rs", text).unwrap().len(), 2);
        assert_eq!((&*last(text).function, last(text).repeat), ("Log::cut", Some(1)));
        assert_eq!(last(text), last(&format!("fn cut() {{ a(); }}\n{text}")));
    }

    #[test]
    fn nested_sites_keep_their_lines() {
        let sites = find("a.rs", TEXT).unwrap();
        let text = apply(TEXT, &sites.iter().enumerate().collect::<Vec<_>>())
            .replace("crate::mutant::", "");
        assert_eq!(
            text.lines().nth(3).unwrap().trim(),
            "if choose(0, (match (&(é ), &( (match (self.last, 9) { (l, r) => choose(3, l.min(r), l.max(r)) }) \
             - choose(2, 1, 0))) { (l, r) => choose(1, *l < *r, *l <= *r) }), true) && let Some(x) = g() \
             { if !is_on(4, true) { self.cut(x)?; } }"
        );
        assert!(text.contains("if choose(5, choose(6, negate(7, self.term == 0), false), true) {"));
        assert!(text.contains("whole(8, left(8, a , false) || choose(9, b, false), false)"));
    }
}
