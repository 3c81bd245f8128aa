/**
 * The oracle calls a program once, on plain promises, and settles them in the order of the journal. It has no crashes,
 * no replay and no cache, and shares no code with the host's `Execution`.
 */
import type { Receipt, Steps } from './interpreter.js'
import type { IndexedTurn } from './journals.js'
import { type Expected, PlainCall, type RunFacts } from './plain-call.js'
import { PlainSteps } from './plain-steps.js'

export async function callPlainly(
  program: (steps: Steps) => Promise<Receipt>,
  run: RunFacts,
  turns: readonly IndexedTurn[],
): Promise<Expected> {
  const call = new PlainCall(run)
  const start = async () => program(new PlainSteps(call, { isShielded: false }))
  for (const turn of turns) {
    await call.takeTurn(turn, start)
    if (call.expected.problems.length > 0) break
  }
  call.expected.unfinished.push(...call.unfinished())
  return call.expected
}
