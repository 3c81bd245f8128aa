/** Detects and describes a replay that diverges, usually because the function's code has changed. */
import type { JournalStep, JournalTurn } from '../../../model/workflow/api/types.js'
import { differenceInDraws } from './turn-random.js'

const STEPS_SHOWN = 4
const NOUNS: Partial<Record<JournalStep['type'], string>> = { step: 'inline step', child: 'child run' }
const ENDINGS = { returned: 'a return', failed: 'a failure', continued: 'continueAsNew' }
const ADVICE =
  'If the code has changed, roll it back or guard the change with ctx.patched; otherwise move I/O and shared variables into steps'

/**
 * Compares a replayed turn with the recorded one, and describes the difference if there is one. The turns must ask for
 * the same set of steps. Running unknown steps and ignoring missing ones would make a renamed charge happen twice.
 */
export function divergenceOf(recorded: JournalTurn, replayed: JournalTurn): string | null {
  const draws = differenceInDraws(recorded, replayed)
  if (draws !== null) return divergence(recorded, draws)
  const missing = stepsNotIn(replayed, recorded)
  const added = stepsNotIn(recorded, replayed)
  if (missing.length + added.length === 0 && recorded.ending === replayed.ending)
    return (
      differenceInSubjects(recorded, replayed) ??
      differenceInMaps(recorded, replayed) ??
      differenceInEndedSteps(recorded, replayed)
    )
  const isSameEnding = recorded.ending === replayed.ending
  const hasOtherArguments = (step: JournalStep) => missing.some((other) => describe(other) === describe(step))
  const before = listOf(missing.map(describe), isSameEnding ? undefined : recorded.ending)
  const now = listOf(
    added.map((step) => describe(step) + (hasOtherArguments(step) ? ' with other arguments' : '')),
    isSameEnding ? undefined : replayed.ending,
  )
  const isPartial = missing.length < recorded.steps.length
  return divergence(
    recorded,
    `the journal has ${before}, but the code asks for ${now}${isPartial ? ' (equal steps are left out)' : ''}`,
  )
}

export function divergence({ outcome, steps }: JournalTurn, difference: string): string {
  const place = outcome ? `after ${outcome.step}` : 'at its start'
  // A restart from a step repeats the turn that asked for it, and all later turns. So naming a step of this turn
  // repeats less than naming the step whose outcome began it.
  const from = outcome ? ` from ${steps.find(({ type }) => type !== 'handler')?.name ?? outcome.step}` : ''
  return `the function has diverged ${place}: ${difference}. ${ADVICE}, and restart the run${from}`
}

/** Builds the message for a signal or an update that the run has received, and for which the code has no handler. */
export function missingHandler(what: string): string {
  const advice = "Keep the handler, or raise the function's version, so that the run does not forget what it was sent"
  return `the function has diverged: it has received ${what}, but the code has no handler for it at that point. ${advice}`
}

/** Builds the message for a wait that has timed out, although the code now gives it no timeout. */
export function missingTimeout(step: string): string {
  const advice = 'Roll back, or guard the removal of the timeout with ctx.patched'
  return `the function has diverged: its wait ${step} has timed out, but the code gives it no timeout. ${advice}`
}

/** Builds the message for a map that has dropped the results which the code now expects. */
function missingResults(step: string): string {
  const advice = 'Roll back, or guard the change with ctx.patched'
  return `the function has diverged: the map ${step} ran with collect: false, but the code expects its results. ${advice}`
}

/** Describes the fault of a replay without the advice for a run that is stuck on it. */
export function differenceIn({ error }: { readonly error: unknown }): string {
  return (error as Error).message.split(`. ${ADVICE}`)[0]!
}

/** Takes the message of a divergence apart again, for the console. Returns null if it is not a comparison of steps. */
export function parseDivergence(message: string): { where: string; recorded: string; replayed: string } | null {
  const pattern = /^the function has diverged (.+?): the journal has (.+), but the code asks for (.+)\. If the code/s
  const [, where, recorded, replayed] = pattern.exec(message) ?? []
  return where === undefined ? null : { where, recorded: recorded!, replayed: replayed! }
}

/**
 * If a loop now visits its orders in reverse, `charge` and `charge#2` would get each other's results. Their subjects reveal
 * that. Adding or removing a subject is allowed.
 */
function differenceInSubjects(recorded: JournalTurn, replayed: JournalTurn): string | null {
  const hashes = new Map(recorded.steps.map(({ name, subjectHash }) => [name, subjectHash]))
  for (const step of replayed.steps) {
    const before = hashes.get(step.name)
    if (before === undefined || step.subjectHash === undefined || before === step.subjectHash) continue
    const now = `${describe(step)} with another ${step.type === 'child' ? 'id' : 'subject'}`
    return divergence(recorded, `the journal has ${describe(step)}, but the code asks for ${now}`)
  }
  return null
}

function differenceInMaps(recorded: JournalTurn, replayed: JournalTurn): string | null {
  const isCollected = (name: string) => replayed.steps.some((step) => step.name === name && !step.dropsResults)
  const map = recorded.steps.find(({ name, dropsResults }) => dropsResults && isCollected(name))
  return map === undefined ? null : missingResults(map.name)
}

/** The turns must also cancel the same steps, find the same conditions to hold, and reject the same updates. */
function differenceInEndedSteps(recorded: JournalTurn, replayed: JournalTurn): string | null {
  const endsOf = ({ cancels = [], closes = [], rejects = [] }: JournalTurn) => [
    ...[...cancels, ...closes].sort().map((name) => `the end of ${name}`),
    ...rejects.toSorted().map((name) => `the rejection of the update ${name}`),
  ]
  const before = endsOf(recorded)
  const now = endsOf(replayed)
  if (before.join() === now.join()) return null
  return divergence(
    recorded,
    `the journal has ${listOf(before, undefined)}, but the code asks for ${listOf(now, undefined)}`,
  )
}

function stepsNotIn(other: JournalTurn, turn: JournalTurn): JournalStep[] {
  const known = new Set(other.steps.map(identityOf))
  return turn.steps.filter((step) => !known.has(identityOf(step)))
}

/** Two steps are the same if they have the same description, and the same hash of their arguments. */
function identityOf(step: JournalStep): string {
  return `${describe(step)} ${step.hash}`
}

function describe({ type, name, compensates, isTransaction }: JournalStep): string {
  const noun = isTransaction ? 'transaction' : (NOUNS[type] ?? type)
  return `the ${noun} ${name}${compensates === undefined ? '' : ` to undo ${compensates}`}`
}

function listOf(steps: readonly string[], ending: JournalTurn['ending']): string {
  const more = steps.length > STEPS_SHOWN ? [`${steps.length - STEPS_SHOWN} more`] : []
  const parts = [...steps.slice(0, STEPS_SHOWN), ...more, ...(ending ? [ENDINGS[ending]] : [])]
  return parts.length === 0 ? 'nothing' : parts.join(', ')
}
