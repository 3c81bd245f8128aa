import { type Command, Option } from 'commander'
import { readHosts, type StoredEntityType } from '../../src/app/host/inspect/lists.js'
import { countRuns, RUN_STATUSES, readStuckReason, searchRuns } from '../../src/app/host/inspect/runs.js'
import type { RunStatus } from '../../src/app/index.js'
import { taskLabel } from '../../src/app/workflow/task-label.js'
import type { Holdfast } from '../../src/client/index.js'
import { HoldfastError } from '../../src/common/base/errors.js'
import { type AppCommandOptions, appOption, findTypes, withAppOf } from '../admin/apps.js'
import { clusterCommand, commandGroup, JSON_LINES } from '../command.js'
import { type Context, withCluster } from '../context.js'
import { integer, pointInTime } from '../input/arguments.js'
import { printable } from '../output/printable.js'
import { oneLine, table } from '../output/tables.js'
import { type Terminal, writeLine, writeResult } from '../output/terminal.js'
import { changeRunCommands, inspectRunCommands } from './workflow-run.js'

interface FilterOptions extends AppCommandOptions {
  readonly status?: RunStatus
  readonly since?: number
  readonly until?: number
  readonly limit: number
}

/** `holdfast workflow`. The subcommands for many runs are defined here, and those for a single run in workflow-run.ts. */
export function workflowCommand(context: Context): Command {
  const spec = {
    summary: 'start, inspect and repair workflow runs',
    details: `
A run is named WORKFLOW/ID. Commands for one run exit with 1 if it does not exist, and with 5 if it
rejects the request. "list", "count" and "tasks" work without a running host.`,
  }
  return commandGroup('workflow', spec, [
    listCommand(context),
    countCommand(context),
    tasksCommand(context),
    ...inspectRunCommands(context),
    ...changeRunCommands(context),
    ...bulkCommands(context),
  ])
}

/** Adds the options of `FilterOptions`. */
function withFilters(command: Command, defaultLimit: number): Command {
  return command
    .addOption(new Option('--status <status>', 'only runs with this status').choices(RUN_STATUSES))
    .option(
      '--since <time>',
      'only runs that reached their status since then: 2027-01-31T12:00Z, or 2h for two hours ago',
      pointInTime('past'),
    )
    .option('--until <time>', 'only runs that reached their status before then', pointInTime('past'))
    .option('--limit <n>', 'at most this many runs per workflow, or all with 0', integer({ min: 0 }), defaultLimit)
    .addOption(appOption())
}

function listCommand(context: Context): Command {
  const command = clusterCommand('list', {
    summary: 'list runs, newest first',
    examples: ['holdfast workflow list', 'holdfast workflow list verify-seller --status stuck --since 2h'],
    json: JSON_LINES,
  })
  return withFilters(command, 100)
    .argument('[workflow]', 'only runs of this workflow')
    .action((name: string | undefined, options: FilterOptions) =>
      withCluster(context, options, async (db) => {
        for (const workflow of await findTypes(db, options, 'workflow', name))
          await printRuns(context.terminal, db, workflow, options)
      }),
    )
}

async function printRuns(terminal: Terminal, db: Holdfast, workflow: StoredEntityType, options: FilterOptions) {
  const { status, since, until, limit, json } = options
  let remaining = limit || Number.POSITIVE_INFINITY
  for await (const run of searchRuns(db, workflow, status === undefined ? RUN_STATUSES : [status], { since, until })) {
    if (remaining === 0) return terminal.note(`there are more than ${limit}; --limit 0 prints all\n`)
    remaining--
    if (json) {
      await writeLine(terminal, JSON.stringify({ workflow: workflow.type, ...run }))
      continue
    }
    const problem = oneLine(await readStuckReason(db, workflow, run))
    const cells = [
      new Date(run.updatedAt).toISOString(),
      run.status.padEnd(10),
      `${workflow.type}/${printable(run.id)}`,
      problem,
    ]
    await writeLine(terminal, cells.join('  ').trimEnd())
  }
}

function countCommand(context: Context): Command {
  return clusterCommand('count', {
    summary: 'count the runs of each workflow by status',
    examples: ['holdfast workflow count'],
  })
    .argument('[workflow]', 'only this workflow')
    .addOption(appOption('only workflows of this app'))
    .action(async (name: string | undefined, options: AppCommandOptions) => {
      const counts = await withCluster(context, options, (db) => readCounts(db, options, name))
      const rows = counts.map((each) => [each.app, each.workflow, ...RUN_STATUSES.map((status) => each[status])])
      const headings = ['APP', 'WORKFLOW', ...RUN_STATUSES.map((status) => status.toUpperCase())]
      await writeResult(context.terminal, options, counts, table(headings, rows))
    })
}

function tasksCommand(context: Context): Command {
  return clusterCommand('tasks', {
    summary: 'list the task versions that open runs require, and how many hosts run each',
    details: 'Check this before you remove an old version of a task from your code.',
    examples: ['holdfast workflow tasks'],
  })
    .argument('[workflow]', 'only this workflow')
    .addOption(appOption('only workflows of this app'))
    .action((name: string | undefined, options: AppCommandOptions) =>
      withCluster(context, options, async (db) => {
        const required = []
        for (const { app, workflow, requiredTasks } of await readCounts(db, options, name)) {
          const hosts = await readHosts(db, [app], Date.now())
          for (const [task, runs] of Object.entries(requiredTasks)) {
            required.push({
              app,
              workflow,
              task,
              runs,
              hosts: hosts.filter(({ up, tasks }) => up && task in tasks).length,
            })
          }
        }
        const text = table(
          ['APP', 'WORKFLOW', 'TASK', 'OPEN RUNS', 'HOSTS'],
          required.map((each) => Object.values({ ...each, task: taskLabel(each.task) })),
        )
        await writeResult(context.terminal, options, required, text)
      }),
    )
}

async function readCounts(db: Holdfast, options: AppCommandOptions, name: string | undefined) {
  const workflows = await findTypes(db, options, 'workflow', name)
  return Promise.all(
    workflows.map(async (each) => ({ app: each.app, workflow: each.type, ...(await countRuns(db, each)) })),
  )
}

function bulkCommands(context: Context): Command[] {
  const applyToRuns = (verb: 'retry' | 'cancel' | 'terminate', workflow: string, options: FilterOptions) => {
    const { status, since, until, limit } = options
    const filter = { workflow, status, since, until, limit: limit || undefined }
    return withAppOf(context, options, ['workflow', workflow], (app) => app.listRuns(filter)[verb]())
  }

  const retryAll = clusterCommand('retry-all', {
    summary: 'retry the failed tasks of all matching runs',
    examples: ['holdfast workflow retry-all verify-seller --status stuck'],
  }).action(async (workflow: string, options: FilterOptions) => {
    const retried = await applyToRuns('retry', workflow, options)
    await writeResult(context.terminal, options, { retried }, `${retried} retried`)
  })

  const endAll = (verb: 'cancel' | 'terminate', done: string) =>
    clusterCommand(`${verb}-all`, {
      summary: `${verb} all matching runs; requires --status`,
      examples: [`holdfast workflow ${verb}-all verify-seller --status stuck --until 7d`],
    }).action(async (workflow: string, options: FilterOptions) => {
      if (options.status === undefined)
        throw new HoldfastError(
          'INVALID_ARGUMENT',
          `${verb}-all cannot be undone: pass --status running or --status stuck`,
        )
      const count = await applyToRuns(verb, workflow, options)
      await writeResult(context.terminal, options, { [done]: count }, `${count} ${done}`)
    })

  return [retryAll, endAll('cancel', 'cancelled'), endAll('terminate', 'terminated')].map((command) =>
    withFilters(command, 0).argument('<workflow>', 'the workflow'),
  )
}
