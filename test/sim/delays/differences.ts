/**
 * The intended differences between a calm and a disturbed run. The reference lists them for users, and the simulation refuses
 * to run unless that list has the same names as this one.
 */
import { readFileSync } from 'node:fs'
import { isDeepStrictEqual as isEqual } from 'node:util'
import type { Scenario } from './scenario.js'
import type { Delivery, Outcome } from './trial.js'

const REFERENCE = 'docs/reference/workflows.md'
const HEADING = '## What a delay can change'

export interface Comparison {
  readonly scenario: Scenario
  readonly calm: Outcome
  readonly disturbed: Outcome
}

type Difference =
  /** Says how the scripts keep clear of it. */
  | { readonly avoidedBy: string }
  /** Whether it has happened. It changes the rest of the run, so nothing else can be compared. */
  | { explains(comparison: Comparison): boolean }
  /** Removes it from an outcome. */
  | { hide(outcome: Outcome, comparison: Comparison): Outcome }

const DIFFERENCES: Readonly<Record<string, Difference>> = {
  'Run timeouts': {
    explains: ({ scenario, disturbed }) =>
      scenario.workflow === 'timed' && disturbed.error?.startsWith('DEADLINE_EXCEEDED') === true,
  },
  Races: {
    explains: ({ scenario, disturbed }) =>
      scenario.workflow !== 'graph' && scenario.racesTimer === true && disturbed.status === 'completed',
  },
  Progress: {
    avoidedBy: 'Each message and cancel is tied to a point, and a cancel waits until earlier messages are read.',
  },
  'Close calls': { avoidedBy: 'A late message that could meet an ending is sent `LATE_MS` after its deadline.' },
  'Missed signals': { hide: hideMissedSignals },
  'Missing workers': {
    explains: ({ disturbed }) => disturbed.lackedWorker && hasGivenUp(disturbed),
  },
  'Children in a cleanup': { avoidedBy: 'Handlers and non-cancellable code run tasks in place of children.' },
}

/** The differences that the fixed seeds must meet, or their allowances would be untested. */
export const ALLOWED = Object.keys(DIFFERENCES).filter((name) => !('avoidedBy' in DIFFERENCES[name]!))

/** Returns a problem if the reference lists other differences. */
export function checkReference(): string[] {
  const page = readFileSync(new URL(`../../../../${REFERENCE}`, import.meta.url), 'utf8')
  const [section = ''] = page.split(HEADING)[1]?.split('\n## ') ?? []
  const listed = [...section.matchAll(/^\| \*\*(.+?)\*\*/gm)].map(([, name]) => name)
  const known = Object.keys(DIFFERENCES)
  return isEqual(listed, known) ? [] : [`${REFERENCE} lists [${listed}], but the simulation allows for [${known}]`]
}

/** Returns the fields in which the outcomes differ, apart from the intended differences, and which of those were needed. */
export function compare(comparison: Comparison): { fields: string[]; allowed: string[] } {
  let { calm, disturbed } = comparison
  const allowed: string[] = []
  for (const [name, difference] of Object.entries(DIFFERENCES)) {
    const before = differingFields(calm, disturbed)
    if (before.length === 0) break
    if ('explains' in difference && difference.explains(comparison)) return { fields: [], allowed: [name] }
    if (!('hide' in difference)) continue
    calm = difference.hide(calm, comparison)
    disturbed = difference.hide(disturbed, comparison)
    if (differingFields(calm, disturbed).length < before.length) allowed.push(name)
  }
  return { fields: differingFields(calm, disturbed), allowed }
}

function differingFields(calm: Outcome, disturbed: Outcome): string[] {
  const fields = Object.keys(calm) as (keyof Outcome)[]
  return fields.filter((field) => field !== 'lackedWorker' && !isEqual(calm[field], disturbed[field]))
}

function hasGivenUp({ warnings }: Outcome): boolean {
  return warnings.some((warning) => warning.includes('cleanupTimeout'))
}

/** A signal that has no effect is either rejected or left unread. An update must not be answered in only one of the runs. */
function hideMissedSignals(outcome: Outcome, { scenario }: Comparison): Outcome {
  const mayBeMissed = scenario.script
    .flatMap(({ actions }) => actions)
    .flatMap((action) => (action.type !== 'cancel' && action.mayMissRun ? [action.name] : []))
  const isComparable = ({ message, reply }: Delivery) => !message.mayMissRun || reply.startsWith('answered')
  return {
    ...outcome,
    deliveries: outcome.deliveries.filter(isComparable),
    unreadSignals: outcome.unreadSignals.filter((name) => !mayBeMissed.includes(name)),
  }
}
