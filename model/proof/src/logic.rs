//! The terms of which all formulas of the proof consist. A formula is written once, as a function
//! that is generic over [`Logic`], and has two readings:
//!
//! - [`Values`]: it is evaluated, for real leases. A truth value has one bit per node, so that one
//!   evaluation covers all nodes of a lease.
//! - [`Smt`]: it is printed, for the solver z3.

use std::fmt::{self, Debug, Formatter};
use std::ops::{Add, BitAnd, BitOr, Mul, Not};

use strum::IntoStaticStr;

/// A reading of formulas.
pub trait Logic: Copy + Debug + Ord + 'static {
    /// A truth value. It may differ from node to node.
    type Bool: Truth;
    /// A number, such as a moment. It belongs to a lease, and is the same for all nodes.
    type Num: Number<Self::Bool>;
    /// The identity of a lease.
    type Lease: Value<Self::Bool>;
}

/// Truth values and numbers. `B` is the type of truth values.
pub trait Value<B>: Copy + Debug + Ord {
    fn equals(self, other: Self) -> B;

    /// `yes` if the condition is true, and otherwise `no`.
    #[must_use]
    fn choose(condition: B, yes: Self, no: Self) -> Self;
}

/// Truth values, with `&`, `|` and `!`.
pub trait Truth:
    Value<Self> + From<bool> + BitAnd<Output = Self> + BitOr<Output = Self> + Not<Output = Self>
{
    /// False only if `self` is true and `then` is false.
    #[must_use]
    #[inline]
    fn implies(self, then: Self) -> Self {
        !self | then
    }
}

/// Numbers, with `+` and `*`.
pub trait Number<B>: Value<B> + From<i64> + Add<Output = Self> + Mul<Output = Self> {
    /// Whether `self` is less than `other`.
    fn below(self, other: Self) -> B;

    /// Whether `self` is at most `other`.
    fn up_to(self, other: Self) -> B;
}

/// Defines a struct of terms.
macro_rules! record {
    (
        $(#[$about:meta])*
        pub struct $name:ident { $($(#[$doc:meta])+ $field:ident: $kind:ident,)+ }
    ) => {
        $(#[$about])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub struct $name<L: Logic> { $($(#[$doc])+ pub $field: L::$kind,)+ }

        impl<L: Logic> $name<L> {
            /// Each field of `yes` where the condition is true, and otherwise that of `no`.
            #[must_use]
            pub fn choose(condition: L::Bool, yes: Self, no: Self) -> Self {
                $name { $($field: $crate::logic::Value::choose(condition, yes.$field, no.$field),)+ }
            }

            #[must_use]
            pub fn equals(self, other: Self) -> L::Bool {
                L::Bool::from(true) $(& self.$field.equals(other.$field))+
            }
        }

        impl $name<Values> {
            /// The same at every node as at this one.
            #[must_use]
            pub fn at_node(self, node: u8) -> Self {
                $name { $($field: $crate::logic::AtNode::at_node(self.$field, node),)+ }
            }
        }

        impl $name<Smt> {
            /// Each field is the term that `symbol` returns for its name and sort.
            pub fn symbols(mut symbol: impl FnMut(&str, Sort) -> Term) -> Self {
                $name { $($field: symbol(
                    concat!(stringify!($name), ".", stringify!($field)), Sort::$kind,
                ),)+ }
            }
        }
    };
}
pub(crate) use record;

// ---- values -------------------------------------------------------------------------------------

/// Formulas are evaluated.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Values;

/// One truth value per node.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct PerNode(pub u16);

impl Debug for PerNode {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self.0 {
            0 => f.write_str("no"),
            u16::MAX => f.write_str("yes"),
            nodes => write!(f, "{nodes:#b}"),
        }
    }
}

impl Logic for Values {
    type Bool = PerNode;
    type Num = i64;
    type Lease = i64;
}

impl PerNode {
    /// Whether it is true for every node.
    #[inline]
    pub fn everywhere(self) -> bool {
        self.0 == u16::MAX
    }
}

/// Values that may differ from node to node.
pub(crate) trait AtNode {
    /// The same at every node as at this one.
    fn at_node(self, node: u8) -> Self;
}

impl AtNode for PerNode {
    fn at_node(self, node: u8) -> PerNode {
        PerNode::from(self.0 >> node & 1 != 0)
    }
}

impl AtNode for i64 {
    fn at_node(self, _: u8) -> i64 {
        self
    }
}

impl From<bool> for PerNode {
    #[inline]
    fn from(value: bool) -> PerNode {
        PerNode(if value { u16::MAX } else { 0 })
    }
}

impl BitAnd for PerNode {
    type Output = PerNode;
    #[inline]
    fn bitand(self, other: PerNode) -> PerNode {
        PerNode(self.0 & other.0)
    }
}

impl BitOr for PerNode {
    type Output = PerNode;
    #[inline]
    fn bitor(self, other: PerNode) -> PerNode {
        PerNode(self.0 | other.0)
    }
}

impl Not for PerNode {
    type Output = PerNode;
    #[inline]
    fn not(self) -> PerNode {
        PerNode(!self.0)
    }
}

impl Truth for PerNode {}

impl Value<PerNode> for PerNode {
    #[inline]
    fn equals(self, other: PerNode) -> PerNode {
        PerNode(!(self.0 ^ other.0))
    }

    fn choose(condition: PerNode, yes: PerNode, no: PerNode) -> PerNode {
        condition & yes | !condition & no
    }
}

impl Number<PerNode> for i64 {
    #[inline]
    fn below(self, other: i64) -> PerNode {
        (self < other).into()
    }

    #[inline]
    fn up_to(self, other: i64) -> PerNode {
        (self <= other).into()
    }
}

impl Value<PerNode> for i64 {
    #[inline]
    fn equals(self, other: i64) -> PerNode {
        (self == other).into()
    }

    fn choose(condition: PerNode, yes: i64, no: i64) -> i64 {
        if condition.everywhere() { yes } else { no }
    }
}

// ---- text ---------------------------------------------------------------------------------------

/// Formulas are printed in SMT-LIB, the language of solvers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Smt;

/// A term in SMT-LIB. Its text is never freed, so that terms are `Copy` and formulas look the same
/// in both readings.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Term(pub &'static str);

impl Logic for Smt {
    type Bool = Term;
    type Num = Term;
    type Lease = Term;
}

/// The sort of a term in SMT-LIB.
#[derive(Clone, Copy, Debug, PartialEq, Eq, IntoStaticStr)]
pub enum Sort {
    Bool,
    /// A real number.
    #[strum(serialize = "Real")]
    Num,
    Lease,
}

impl Sort {
    /// Its name in SMT-LIB.
    pub fn name(self) -> &'static str {
        self.into()
    }
}

impl Term {
    /// The function or operator `name`, applied to `arguments`.
    pub fn apply(name: &str, arguments: &[Term]) -> Term {
        let mut text = format!("({name}");
        for argument in arguments {
            text.push(' ');
            text.push_str(argument.0);
        }
        text.push(')');
        Term(text.leak())
    }
}

impl From<bool> for Term {
    fn from(value: bool) -> Term {
        Term(if value { "true" } else { "false" })
    }
}

impl From<i64> for Term {
    fn from(value: i64) -> Term {
        debug_assert!(value >= 0, "SMT-LIB has no negative literals");
        Term(value.to_string().leak())
    }
}

impl BitAnd for Term {
    type Output = Term;
    fn bitand(self, other: Term) -> Term {
        Term::apply("and", &[self, other])
    }
}

impl BitOr for Term {
    type Output = Term;
    fn bitor(self, other: Term) -> Term {
        Term::apply("or", &[self, other])
    }
}

impl Not for Term {
    type Output = Term;
    fn not(self) -> Term {
        Term::apply("not", &[self])
    }
}

impl Add for Term {
    type Output = Term;
    fn add(self, other: Term) -> Term {
        Term::apply("+", &[self, other])
    }
}

impl Mul for Term {
    type Output = Term;
    fn mul(self, other: Term) -> Term {
        Term::apply("*", &[self, other])
    }
}

impl Truth for Term {
    fn implies(self, then: Term) -> Term {
        Term::apply("=>", &[self, then])
    }
}

impl Number<Term> for Term {
    fn below(self, other: Term) -> Term {
        Term::apply("<", &[self, other])
    }

    fn up_to(self, other: Term) -> Term {
        Term::apply("<=", &[self, other])
    }
}

impl Value<Term> for Term {
    fn equals(self, other: Term) -> Term {
        Term::apply("=", &[self, other])
    }

    fn choose(condition: Term, yes: Term, no: Term) -> Term {
        Term::apply("ite", &[condition, yes, no])
    }
}
