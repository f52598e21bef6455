//! Declares the methods of a public type that wraps an internal one.

/// Each method passes its arguments to the method of `self.inner()` with the same name, or with the name after `=`.
macro_rules! forward {
    ($($(#[$attribute:meta])* fn $name:ident($($arg:ident: $type:ty),*) $(-> $result:ty)? $(= $inner:ident)?;)*) => {$(
        $(#[$attribute])*
        pub fn $name(&self, $($arg: $type),*) $(-> $result)? {
            forward!(@call self.inner(), [$($inner)? $name], ($($arg),*))
        }
    )*};
    (@call $receiver:expr, [$method:ident $($unused:ident)?], ($($arg:ident),*)) => {
        $receiver.$method($($arg),*)
    };
}

pub(crate) use forward;
