//! Passes the kernel's predictions to the guest, which saves the stops for those calls.

use mettle_kernel::Prediction;
use mettle_ptrace::Answer;

use super::Thread;

/// A thread takes fewer answers than this in a row, so that it can still be preempted at any call.
const ANSWERS_MAX: u64 = 32;

impl Thread<'_> {
    pub(super) fn offer_answers(&mut self) {
        self.predictions.clear();
        if !self.may_freeze() {
            self.sys.predict(&mut self.predictions);
        }
        let process = self.sys.process_id();
        let calls = self.sys.schedule(process).below(ANSWERS_MAX);
        self.guest().set_answers(self.predictions.iter().map(as_answer), calls);
    }

    /// Carries out the calls that have taken an answer, and returns their number.
    pub(super) fn fulfil_answers(&mut self) -> u64 {
        let (guest, mut calls) = (self.guest(), 0);
        for (index, prediction) in self.predictions.iter().enumerate() {
            if let uses @ 1.. = guest.answer_uses(index).min(ANSWERS_MAX) {
                self.sys.fulfil(prediction);
                for word in [prediction.bounds[0][0], prediction.result as u64, uses] {
                    self.caller.traced.add_to_digest(word);
                }
                calls += uses;
                self.rounds = 0;
            }
        }
        self.sys.totals.calls += calls;
        calls
    }

    /// Returns whether the call that the thread has stopped at had a prediction for its number and first argument.
    pub(super) fn was_predicted(&self, call: mettle_ptrace::Call) -> bool {
        self.predictions
            .iter()
            .any(|it| it.bounds[..2] == [[call.number as u64; 2], [call.args[0]; 2]])
    }
}

fn as_answer(it: &Prediction) -> Answer<'_> {
    Answer::new(it.bounds, it.result, &it.bytes, it.is_repeatable())
}
