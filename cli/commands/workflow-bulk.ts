/** The filters that select runs, and the option --all, with which a command changes every matching run. */

import { type Command, Option } from 'commander'
import type { RunList, RunStatus } from '../../src/app/index.js'
import { parseLabels } from '../../src/app/model/workflow/api/labels.js'
import { RUN_STATUSES } from '../../src/app/runtime/storage/inspect/runs.js'
import { invalidArgument } from '../../src/common/base/arguments.js'
import { HoldfastError } from '../../src/common/base/errors.js'
import { type AppCommandOptions, appOption, type EntityName, parseEntityName, withAppOf } from '../admin/apps.js'
import { clusterCommand } from '../command.js'
import type { Context } from '../context.js'
import { integer, pointInTime } from '../input/arguments.js'
import { writeResult } from '../output/terminal.js'

const FILTERS = ['status', 'diverged', 'label', 'since', 'until', 'limit'] as const
const WHICH_RUNS = ['status', 'diverged'] as const
const NOTHING_TO_RETRY =
  'No matching run has a step to retry. If a run waits for code that can replay it, `holdfast workflow describe` says so.'
/** For each command: the word for its result, and the filters of which --all needs one, because it cannot be undone. */
const VERBS = {
  retry: { done: 'retried', needs: [] },
  restart: { done: 'restarted', needs: WHICH_RUNS },
  complete: { done: 'completed', needs: WHICH_RUNS },
  override: { done: 'overridden', needs: WHICH_RUNS },
  cancel: { done: 'cancelled', needs: WHICH_RUNS },
  terminate: { done: 'terminated', needs: WHICH_RUNS },
  delete: { done: 'deleted', needs: ['status', 'label'] },
} as const

export type BulkVerb = keyof typeof VERBS

export interface FilterOptions extends AppCommandOptions {
  readonly status?: RunStatus
  readonly diverged?: true
  readonly label?: readonly string[]
  readonly since?: number
  readonly until?: number
  readonly limit?: number
}

export interface BulkOptions extends FilterOptions {
  readonly all?: true
}

export function labelOption(description = 'only runs with this label'): Option {
  const collect = (text: string, earlier: readonly string[] = []) => [...earlier, text]
  return new Option('--label <name=value>', `${description}; can be repeated`).argParser(collect)
}

/** Adds the options of `FilterOptions`. */
export function withFilters(command: Command, defaultLimit?: number): Command {
  return command
    .addOption(new Option('--status <status>', 'only runs with this status').choices(RUN_STATUSES))
    .option('--diverged', 'only open runs that the current code cannot replay')
    .addOption(labelOption())
    .option(
      '--since <time>',
      'only runs that reached their status since then: 2027-01-31T12:00Z, or 2h for two hours ago',
      pointInTime('past'),
    )
    .option('--until <time>', 'only runs that reached their status before then', pointInTime('past'))
    .option('--limit <n>', 'at most this many runs per workflow, or all with 0', integer({ min: 0 }), defaultLimit)
    .addOption(appOption())
}

/** Creates a subcommand of `holdfast workflow` whose first argument is a run, or with --all a workflow. */
export function runOrAllCommand(verb: BulkVerb, summary: string, exampleArguments = ''): Command {
  const example = (target: string) => `holdfast workflow ${verb} ${target} ${exampleArguments}`.trimEnd()
  const examples = [
    example('verify-seller/s-1'),
    `${example('verify-seller')} --all --status ${verb === 'delete' ? 'completed' : 'stuck'} --until 7d`,
  ]
  const requirement = VERBS[verb].needs.length === 0 ? '' : `; requires ${neededFilters(verb)}`
  const command = clusterCommand(verb, { summary, examples })
    .argument('<workflow/id>', 'the run, or with --all only the workflow')
    .option('--all', `${verb} all runs that match the following filters${requirement}`)
  return withFilters(command)
}

function neededFilters(verb: BulkVerb): string {
  return VERBS[verb].needs.map((name) => `--${name}`).join(' or ')
}

/** Parses the argument of a command without --all. It refuses filters, which would look like conditions. */
export function singleRunOf(target: string, options: FilterOptions): EntityName {
  const filter = FILTERS.find((name) => options[name] !== undefined)
  if (filter !== undefined) throw new HoldfastError('INVALID_ARGUMENT', `--${filter} selects runs, and requires --all`)
  const name = parseEntityName(target)
  if (name === null) throw invalidArgument('the run', target, 'WORKFLOW/ID, or a workflow with --all')
  return name
}

/** Applies a change to all matching runs, and prints their number. */
export async function changeAllRuns(
  context: Context,
  verb: BulkVerb,
  workflow: string,
  options: FilterOptions,
  change: (runs: RunList) => Promise<number>,
): Promise<void> {
  const { status, diverged, since, until, limit } = options
  const { done, needs } = VERBS[verb]
  if (workflow.includes('/'))
    throw invalidArgument('the workflow', workflow, 'its name without an id, because of --all')
  if (needs.length > 0 && needs.every((name) => options[name] === undefined))
    throw new HoldfastError('INVALID_ARGUMENT', `${verb} --all cannot be undone: pass ${neededFilters(verb)}`)
  const filter = {
    workflow,
    status,
    diverged,
    labels: parseLabels(options.label),
    since,
    until,
    limit: limit || undefined,
  }
  const count = await withAppOf(context, options, ['workflow', workflow], (app) => change(app.listRuns(filter)))
  await writeResult(context.terminal, options, { [done]: count }, `${count} ${done}`)
  if (verb === 'retry' && count === 0 && !options.json) context.terminal.note(`${NOTHING_TO_RETRY}\n`)
}
