//! The `#[test]` attribute of `mettle-testing`.

use proc_macro::{TokenStream, TokenTree};

/// Registers a function as a test: `#[test]`, `#[test(slow)]` or `#[test(needs(ETCD, ETCDCTL), slow)]`.
#[proc_macro_attribute]
pub fn test(options: TokenStream, mut function: TokenStream) -> TokenStream {
    let is_fn = |token: &TokenTree| matches!(token, TokenTree::Ident(it) if it.to_string() == "fn");
    let mut tokens = function.clone().into_iter().skip_while(|token| !is_fn(token));
    let name = tokens.nth(1).expect("#[test] applies to a function");
    let register = format!("::mettle_testing::register!({name}; {options});");
    function.extend(register.parse::<TokenStream>().expect("the options are tokens"));
    function
}
