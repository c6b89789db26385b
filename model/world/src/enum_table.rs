//! Enums that are defined by a table.

/// Defines an enum whose variants have names, and its list `ALL`. Each row of the table describes a
/// variant and names it. If the first line names a method, that method returns the last column.
/// Without that column, `or "word"` after a name is another word for the variant in files.
#[macro_export]
macro_rules! enum_table {
    (
        $(#[$about:meta])* $Enum:ident, $visibility:vis $column:ident: $Value:ty;
        $($(#[doc = $description:literal])* $variant:ident $name:literal, $value:expr;)+
    ) => {
        $crate::enum_table! {
            $(#[$about])* $Enum;
            $($(#[doc = $description])* $variant $name;)+
        }

        impl $Enum {
            $visibility fn $column(self) -> $Value {
                match self { $($Enum::$variant => $value),+ }
            }
        }
    };
    (
        $(#[$about:meta])* $Enum:ident;
        $($(#[doc = $description:literal])* $variant:ident $name:literal $(or $alias:literal)?;)+
    ) => {
        $(#[$about])*
        #[derive(
            Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord,
            serde::Serialize, serde::Deserialize,
        )]
        #[serde(rename_all = "snake_case")]
        pub enum $Enum { $($(#[doc = $description])* $(#[serde(alias = $alias)])? $variant,)+ }

        impl $Enum {
            /// All of them, in the order of the tables.
            pub const ALL: [$Enum; [$($name),+].len()] = [$($Enum::$variant),+];

            /// Its name in tables.
            pub fn name(self) -> &'static str {
                match self { $($Enum::$variant => $name),+ }
            }

            pub fn description(self) -> &'static str {
                match self { $($Enum::$variant => concat!($($description),*).trim_ascii()),+ }
            }
        }
    };
}
