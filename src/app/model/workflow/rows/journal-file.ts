/** The JSON form of a journal, which `holdfast workflow journal` prints and `checkReplay` reads. */
import { valueFromJson, valueToJson } from '../../../../client/data/value-json.js'
import type { Journal, JournalTurn } from '../api/types.js'

/**
 * Marks the JSON form, in which values such as dates are written as tagged objects. Only that form may be decoded,
 * because a plain `Journal` can have user values that merely look like such tags.
 */
const FORMAT = 'holdfast-journal/1'

export function journalToJson(journal: Journal): unknown {
  return valueToJson({ format: FORMAT, ...journal })
}

/** Accepts a journal, its JSON form, or the text of that. Returns null for anything else. */
export function journalFrom(given: unknown): Journal | null {
  const parsed = Object(typeof given === 'string' ? parseOrNull(given) : given)
  if ('format' in parsed && parsed.format !== FORMAT) return null
  const journal = ('format' in parsed ? valueFromJson(parsed) : parsed) as Partial<Journal>
  const { workflow, id, version, round = 0, inputVersion = version } = journal
  const hasHeader =
    typeof workflow === 'string' && typeof id === 'string' && [version, round, inputVersion].every(Number.isInteger)
  const hasTurns = Array.isArray(journal.turns) && journal.turns.every(isTurn)
  return hasHeader && hasTurns ? (journal as Journal) : null
}

function isTurn(turn: Partial<JournalTurn> | null | undefined): boolean {
  return (
    typeof turn?.at === 'number' &&
    Array.isArray(turn.steps) &&
    turn.steps.every((step) => typeof step?.name === 'string')
  )
}

function parseOrNull(text: string): unknown {
  try {
    // `readFile` keeps a byte order mark, which `trim` drops.
    return JSON.parse(text.trim())
  } catch {
    return null
  }
}
