//! Stores `edge_cases` in the top bit of the weight `odd`. No valid weight has that bit.

use crate::settings::OpWeights;

const EDGE_CASES: u32 = 1 << 31;

impl OpWeights {
    /// Returns whether clients draw from the API's whole domain. The top bit of `odd` stores this, so read that weight
    /// through [`OpWeights::in_order`].
    pub fn has_edge_cases(&self) -> bool {
        self.odd & EDGE_CASES != 0
    }

    /// Turns the edge cases on or off.
    #[must_use]
    pub fn with_edge_cases(mut self, is_on: bool) -> OpWeights {
        self.odd = if is_on { self.odd | EDGE_CASES } else { self.odd & !EDGE_CASES };
        self
    }

    /// Caps unchecked weights, so that an invalid one stays invalid instead of turning on the edge cases.
    pub(crate) fn saturated(self) -> OpWeights {
        OpWeights { odd: self.odd.min(!EDGE_CASES), ..self }
    }
}
