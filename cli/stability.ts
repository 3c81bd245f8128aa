// Says which commands and flags are not stable, and marks them in the help. docs/reference/stability.md explains the levels.
import type { Command, Option } from 'commander'

export type Level = 'stable' | 'experimental' | 'diagnostic'

/** A subcommand or flag that is not listed has the level of its parent. At the top, that is stable. */
export const LEVELS: Readonly<Record<string, Exclude<Level, 'stable'>>> = {
  'app check': 'diagnostic',
  'app list --json': 'diagnostic',
  'app status --json': 'diagnostic',
  'backup restore-data': 'experimental',
  'backup verify --json': 'diagnostic',
  bench: 'diagnostic',
  complete: 'diagnostic',
  'count --include-internal': 'diagnostic',
  debug: 'diagnostic',
  'dev --no-restart': 'experimental',
  'dev --on-conflict': 'experimental',
  'dev --ranges': 'experimental',
  'entity call --all': 'experimental',
  'entity call --args': 'experimental',
  'entity call --from': 'experimental',
  'entity call --id': 'experimental',
  'entity call --job': 'experimental',
  'entity call --report': 'experimental',
  'entity history': 'diagnostic',
  'entity rebuild': 'experimental',
  'entity restore': 'experimental',
  'export --app': 'experimental',
  'export --include-internal': 'diagnostic',
  'export --migrate': 'experimental',
  'export --no-events': 'experimental',
  'export --tables': 'experimental',
  'export --types': 'experimental',
  host: 'diagnostic',
  index: 'experimental',
  'index list': 'diagnostic',
  limit: 'diagnostic',
  'logs --level': 'experimental',
  'logs --search': 'experimental',
  'node compact': 'experimental',
  'node fork': 'experimental',
  'node list --json': 'diagnostic',
  outbox: 'experimental',
  'placement pause': 'experimental',
  'placement resume': 'experimental',
  'placement status': 'diagnostic',
  range: 'experimental',
  'range explain': 'diagnostic',
  'range list': 'diagnostic',
  recovery: 'experimental',
  'recovery history': 'diagnostic',
  'runner --spares': 'experimental',
  'scan --include-internal': 'diagnostic',
  'status --json': 'diagnostic',
  'watch --include-internal': 'diagnostic',
  'workflow count': 'diagnostic',
  'workflow describe --format': 'diagnostic',
  'workflow history': 'diagnostic',
  'workflow restart': 'experimental',
  'workflow tasks': 'diagnostic',
}

/** Returns the level of a command, or of one of its flags. */
export function levelOf(command: Command, option?: Option): Level {
  const words = wordsOf(command)
  if (option !== undefined) return LEVELS[[...words, option.long].join(' ')] ?? levelOf(command)
  if (command.parent === null) return 'stable'
  return LEVELS[words.join(' ')] ?? levelOf(command.parent)
}

function wordsOf(command: Command): string[] {
  return command.parent === null ? [] : [...wordsOf(command.parent), command.name()]
}

/** Begins the description of each command that is not stable with its level, and that of each flag whose level differs. */
export function showLevels(command: Command): void {
  const level = levelOf(command)
  if (level !== 'stable') command.description(`[${level}] ${command.description()}`)
  for (const option of command.options) {
    const ownLevel = levelOf(command, option)
    if (ownLevel !== level) option.description = `[${ownLevel}] ${option.description}`
  }
  for (const subcommand of command.commands) showLevels(subcommand)
}
