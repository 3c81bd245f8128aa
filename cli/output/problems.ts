import { type Problem, problemTitle } from '../../src/app/runtime/diagnostics/problems.js'
import { typeLabel } from '../../src/app/runtime/storage/inspect/lists.js'
import { printable } from './printable.js'

/** Formats problems as a section that follows other output. Each has its cause, and a command that leads to its repair. */
export function problemsText(problems: readonly Problem[]): string {
  const lines = problems.flatMap((problem) => {
    const { app, type, id, cause } = problem
    const command = commandFor(problem)
    return [
      `  ${type === undefined ? app : `${app}/${typeLabel(type)}`}: ${problemTitle(problem)}`,
      `    ${id === undefined ? '' : `${id}: `}${cause}`,
      ...(command === null ? [] : [`    see: holdfast ${command} --app ${app}`]),
    ]
  })
  return lines.length === 0 ? '' : `\nNeeds attention:\n${lines.map(printable).join('\n')}\n`
}

function commandFor({ kind, type, category }: Problem): string | null {
  if (kind === 'noHost' || kind === 'overloaded') return 'host list'
  if (kind === 'suspended') return `entity list ${type} --suspended`
  if (['timer', 'presence', 'tick', 'load', 'size', 'nan'].includes(kind)) return `entity list ${type} --failing`
  if (kind === 'outbox') return `outbox list ${type}`
  if (kind === 'deadLetter') return `dead-letter list ${type}`
  if (kind === 'index') return `index list ${type}`
  if (kind === 'stuckRun') return `workflow list ${type} --status stuck`
  if (kind === 'blockedQueue') return 'limit list'
  if (kind === 'rolledBackRun') return `workflow tasks ${type}`
  if (kind === 'schedule' || kind === 'leftoverSchedule') return 'schedule list'
  return category === 'consumer' && kind !== 'unchecked' ? 'consumer list' : null
}
