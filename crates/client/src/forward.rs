//! Wrappers around the types of `quorate_client`.

/// Declares a wrapper, or methods that call those of its first field and convert the results.
///
/// The methods of one invocation have the same receiver and the same form.
macro_rules! forward {
    ($(#[$attribute:meta])* pub struct $type:ident($new:ty);) => {
        $(#[$attribute])*
        pub struct $type(pub(crate) $new);

        impl From<$new> for $type {
            fn from(new: $new) -> Self {
                Self(new)
            }
        }

        forward! { Debug for $type }
    };
    (Debug for $type:ident) => {
        impl std::fmt::Debug for $type {
            fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                std::fmt::Debug::fmt(&self.0, out)
            }
        }
    };
    ($type:ident, $receiver:ty; $(async fn $name:ident($($argument:ident: $input:ty),*) -> Result<$output:ty>;)+) => {
        forward! { @impl $type $(
            pub async fn $name(self: $receiver, $($argument: $input),*) -> $crate::error::Result<$output> {
                self.0.$name($($argument),*).await.map(Into::into).map_err(Into::into)
            }
        )+ }
    };
    ($type:ident, $receiver:ty; $(async fn $name:ident($($argument:ident: $input:ty),*);)+) => {
        forward! { @impl $type $(
            pub async fn $name(self: $receiver, $($argument: $input),*) {
                self.0.$name($($argument),*).await;
            }
        )+ }
    };
    ($type:ident, $receiver:ty; $(fn $name:ident($($argument:ident: $input:ty),*) $(-> $output:ty)?;)+) => {
        forward! { @impl $type $(
            pub fn $name(self: $receiver, $($argument: $input),*) $(-> $output)? {
                self.0.$name($($argument),*).into()
            }
        )+ }
    };
    (@impl $type:ident $($method:item)+) => {
        // A macro can take the receiver only as a type, and cannot tell which conversions change nothing.
        #[allow(clippy::needless_arbitrary_self_type, clippy::useless_conversion)]
        impl $type {
            $(
                #[doc = "Forwards to the method of the same name in [`quorate_client`]."]
                $method
            )+
        }
    };
}

pub(crate) use forward;
