//! Groups operations with the same effect into equivalence classes before the search starts.

use crate::list::END;
use crate::model::{Call, Model};

/// The equivalence class of one operation.
#[derive(Clone, Copy)]
pub(super) struct Equal {
    /// The class index, or `END` if no other operation has the same effect.
    pub(super) class: u32,
    /// For an indeterminate operation: the previous indeterminate operation with the same effect, or
    /// `END`. The search skips this operation until that one is linearized.
    pub(super) twin: u32,
}

/// Returns the equivalence class of each operation, and the number of classes.
pub(super) fn equal<M: Model>(model: &M, calls: &[Call<M::Op>]) -> (Vec<Equal>, usize) {
    let effects = calls.iter().enumerate();
    let effects = effects.filter_map(|(op, call)| Some((model.effect(&call.op)?, call.call, op)));
    let mut effects: Vec<([u64; 3], u64, usize)> = effects.collect();
    effects.sort_unstable();
    let mut all = vec![Equal { class: END, twin: END }; calls.len()];
    let mut classes = 0;
    for same in effects.chunk_by(|a, b| a.0 == b.0).filter(|same| same.len() > 1) {
        let mut twin = END;
        for (_, _, op) in same {
            all[*op].class = classes;
            if calls[*op].returned.is_none() {
                all[*op].twin = std::mem::replace(&mut twin, *op as u32);
            }
        }
        classes += 1;
    }
    (all, classes as usize)
}
