//! `math.random` and `math.randomseed`. Those of Lua use `rand` of C, whose state all threads share.

use mlua::{Lua, Result, Table, Value, Variadic};

use super::{arguments, raise};

/// The state of the generator `lrand48` of POSIX, which Redis uses too.
struct Random(u64);

impl Random {
    fn seeded(seed: u32) -> Random {
        Random(u64::from(seed) << 16 | 0x330e)
    }

    /// Returns a number from 0 up to, but without, 1.
    fn next(&mut self) -> f64 {
        self.0 = self.0.wrapping_mul(0x5_deec_e66d).wrapping_add(0xb) % (1 << 48);
        ((self.0 >> 17) % i32::MAX as u64) as f64 / f64::from(i32::MAX)
    }
}

/// Replaces both functions in the table `math`.
pub(super) fn install(lua: &Lua, math: &Table, seed: u32) -> Result<()> {
    lua.set_app_data(Random::seeded(seed));
    math.raw_set("random", lua.create_function(random)?)?;
    let set_seed = |lua: &Lua, values: Variadic<Value>| {
        lua.set_app_data(Random::seeded(arguments::integer(lua, &values, 0)? as u32));
        Ok(())
    };
    math.raw_set("randomseed", lua.create_function(set_seed)?)
}

fn random(lua: &Lua, bounds: Variadic<Value>) -> Result<f64> {
    let fraction = lua.app_data_mut::<Random>().map_or(0.0, |mut random| random.next());
    let bound = |index| arguments::integer(lua, &bounds, index).map(f64::from);
    let (low, high) = match bounds.len() {
        0 => return Ok(fraction),
        1 => (1.0, bound(0)?),
        2 => (bound(0)?, bound(1)?),
        _ => return Err(raise(lua, "wrong number of arguments")),
    };
    if low > high {
        return Err(arguments::bad(lua, bounds.len() - 1, "interval is empty"));
    }
    Ok((fraction * (high - low + 1.0)).floor() + low)
}
