/** The filters that select runs, and the option --all, with which a command changes every matching run. */

import { type Command, Option } from 'commander'
import type { RunStatus } from '../../src/app/index.js'
import { parseLabels } from '../../src/app/model/workflow/api/labels.js'
import { RUN_STATUSES } from '../../src/app/runtime/storage/inspect/runs.js'
import { invalidArgument } from '../../src/common/base/arguments.js'
import { HoldfastError } from '../../src/common/base/errors.js'
import { type AppCommandOptions, appOption, type EntityName, parseEntityName, withAppOf } from '../admin/apps.js'
import { clusterCommand } from '../command.js'
import type { Context } from '../context.js'
import { integer, pointInTime } from '../input/arguments.js'
import { writeResult } from '../output/terminal.js'

const FILTERS = ['status', 'label', 'since', 'until', 'limit'] as const
const PARTICIPLES = { retry: 'retried', cancel: 'cancelled', terminate: 'terminated', delete: 'deleted' } as const
const REQUIRED_FILTERS = {
  retry: '',
  cancel: '; requires --status',
  terminate: '; requires --status',
  delete: '; requires --status or --label',
}

type Verb = keyof typeof PARTICIPLES

export interface FilterOptions extends AppCommandOptions {
  readonly status?: RunStatus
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
export function runOrAllCommand(verb: Verb, summary: string): Command {
  const examples = [
    `holdfast workflow ${verb} verify-seller/s-1`,
    `holdfast workflow ${verb} verify-seller --all --status ${verb === 'delete' ? 'completed' : 'stuck'} --until 7d`,
  ]
  const command = clusterCommand(verb, { summary, examples })
    .argument('<workflow/id>', 'the run, or with --all only the workflow')
    .option('--all', `${verb} all runs that match the following filters${REQUIRED_FILTERS[verb]}`)
  return withFilters(command)
}

/** Parses the argument of a command without --all. It refuses filters, which would look like conditions. */
export function singleRunOf(target: string, options: FilterOptions): EntityName {
  const filter = FILTERS.find((name) => options[name] !== undefined)
  if (filter !== undefined) throw new HoldfastError('INVALID_ARGUMENT', `--${filter} selects runs, and requires --all`)
  const name = parseEntityName(target)
  if (name === null) throw invalidArgument('the run', target, 'WORKFLOW/ID, or a workflow with --all')
  return name
}

/** Retries, cancels, terminates or deletes all matching runs, and prints their number. */
export async function changeAllRuns(
  context: Context,
  verb: Verb,
  workflow: string,
  options: FilterOptions,
): Promise<void> {
  const { status, since, until, limit } = options
  if (workflow.includes('/'))
    throw invalidArgument('the workflow', workflow, 'its name without an id, because of --all')
  if (verb === 'delete' && status === undefined && options.label === undefined)
    throw new HoldfastError('INVALID_ARGUMENT', 'delete --all cannot be undone: pass --status or --label')
  if ((verb === 'cancel' || verb === 'terminate') && status === undefined)
    throw new HoldfastError(
      'INVALID_ARGUMENT',
      `${verb} --all cannot be undone: pass --status running or --status stuck`,
    )
  const filter = { workflow, status, labels: parseLabels(options.label), since, until, limit: limit || undefined }
  const count = await withAppOf(context, options, ['workflow', workflow], (app) => app.listRuns(filter)[verb]())
  const done = PARTICIPLES[verb]
  await writeResult(context.terminal, options, { [done]: count }, `${count} ${done}`)
}
