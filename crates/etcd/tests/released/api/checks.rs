//! Statements about an API that the compiler verifies. Nothing here runs.
//!
//! Types are compared without coercion. Each elided lifetime of an argument is independent, and `'a` marks what a
//! result borrows from. `K` and `V` stand for any two types that are `AsRef<[u8]>`.

use std::marker::PhantomData;

/// A function that takes the elements of a tuple.
pub trait Apply<Arguments> {
    type Output;

    fn apply(self, arguments: Arguments) -> Self::Output;
}

macro_rules! apply {
    ($(($($name:ident: $type:ident),*))+) => {$(
        impl<F: FnOnce($($type),*) -> R, R, $($type),*> Apply<($($type,)*)> for F {
            type Output = R;

            fn apply(self, ($($name,)*): ($($type,)*)) -> R {
                self($($name),*)
            }
        }
    )+};
}

apply! { () (a: A) (a: A, b: B) (a: A, b: B, c: C) (a: A, b: B, c: C, d: D) (a: A, b: B, c: C, d: D, e: E) }

pub fn type_of<T>(_: &T) -> PhantomData<T> {
    PhantomData
}

pub fn output_of<F: Future>(_: &F) -> PhantomData<F::Output> {
    PhantomData
}

/// An expression has exactly this type.
macro_rules! has_type {
    ($($value:expr => $type:ty),+ $(,)?) => {
        $(let _: std::marker::PhantomData<$type> = type_of(&$value);)+
    };
}

/// Types have the traits in the brackets.
macro_rules! traits {
    ($([$($bounds:tt)+] $($type:ty),+;)+) => {$(
        const _: () = {
            fn has<T: $($bounds)+>() {}
            $(let _ = has::<$type>;)+
        };
    )+};
}

/// Functions have these signatures. Without `for<K, V>` they must not be generic, which could break type inference.
macro_rules! functions {
    (for<K, V> $($($path:ident)::+($($input:ty),*) -> $output:ty;)+) => {$(
        const _: () = {
            fn check<'a, K: AsRef<[u8]>, V: AsRef<[u8]>>(arguments: ($($input,)*), _: &'a K, _: &'a V) {
                has_type!(Apply::apply($($path)::+, arguments) => $output);
            }
            let _ = check::<&str, &str>;
        };
    )+};
    ($($($path:ident)::+($($input:ty),*) -> $output:ty;)+) => {
        functions! { for<K, V> $($($path)::+($($input),*) -> $output;)+ }
        const _: () = { $(let _ = $($path)::+;)+ };
    };
}

/// The same for `async fn`. The future has each trait in the brackets if `K` and `V` have it.
macro_rules! futures {
    (@one [$($trait:ident),*] $function:path, $arguments:ty, $output:ty) => {
        const _: () = {
            fn check<'a, K: AsRef<[u8]>, V: AsRef<[u8]>>(arguments: $arguments, _: &'a K, _: &'a V) {
                let _: std::marker::PhantomData<$output> = output_of(&Apply::apply($function, arguments));
            }
            let _ = check::<&str, &str>;
        };
        $(const _: () = {
            fn check<'a, K, V>(arguments: $arguments, _: &'a K, _: &'a V)
            where
                K: AsRef<[u8]> + $trait,
                V: AsRef<[u8]> + $trait,
            {
                fn has(_: impl $trait) {}
                has(Apply::apply($function, arguments));
            }
            let _ = check::<&str, &str>;
        };)*
    };
    (for<K, V> $traits:tt $($($path:ident)::+($($input:ty),*) -> $output:ty;)+) => {
        $(futures! { @one $traits $($path)::+, ($($input,)*), $output })+
    };
    ($traits:tt $($($path:ident)::+($($input:ty),*) -> $output:ty;)+) => {
        futures! { for<K, V> $traits $($($path)::+($($input),*) -> $output;)+ }
        const _: () = { $(let _ = $($path)::+;)+ };
    };
}

/// `?` infers these error types for a closure or an `async` block. A second impl of `From` would prevent that.
macro_rules! inferred {
    ($($error:ty),+) => {$(
        const _: fn(std::result::Result<(), $error>) -> std::result::Result<u8, $error> = |result| {
            let attempt = || {
                result?;
                Ok(1_u8)
            };
            Ok(attempt()? + 1)
        };
    )+};
}

/// Structs have exactly these fields, in patterns and in literals.
macro_rules! structs {
    ($($($path:ident)::+ { $($field:ident: $type:ty),* })+) => {$(
        const _: fn($($path)::+) -> $($path)::+ = |$($path)::+ { $($field),* }| {
            $(has_type!($field => $type);)*
            $($path)::+ { $($field),* }
        };
    )+};
}

/// Enums have exactly these variants, with exactly these fields.
macro_rules! enums {
    ($($($path:ident)::+ { $($variant:ident $(($($item:ty),+))? $({ $($field:ident: $type:ty),+ })?),+ })+) => {$(
        const _: () = {
            type Enum = $($path)::+;
            let _: fn(Enum) = |value| match value {
                $(Enum::$variant { $($($field,)+)? .. } => {
                    $(let _: fn($($item),+) -> Enum = Enum::$variant;)?
                    $($(has_type!($field => $type);)+ let _literal = Enum::$variant { $($field),+ };)?
                })+
            };
        };
    )+};
}

/// Enums have exactly these variants without fields, which `as` converts to these numbers.
macro_rules! numbered {
    ($($($path:ident)::+ { $($variant:ident = $number:literal),+ })+) => {$(
        const _: () = {
            type Enum = $($path)::+;
            let _: fn(Enum) = |($(Enum::$variant)|+)| ();
            $(let _: [(); $number] = [(); Enum::$variant as usize];)+
        };
    )+};
}
