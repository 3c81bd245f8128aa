import type { Command } from 'commander'
import { parseLabels } from '../../src/app/model/workflow/api/labels.js'
import { taskLabel } from '../../src/app/model/workflow/api/task-label.js'
import { readHosts, type StoredEntityType } from '../../src/app/runtime/storage/inspect/lists.js'
import { nextStepFor } from '../../src/app/runtime/storage/inspect/run-code.js'
import { countRuns, RUN_STATUSES, readStuckReason, searchRuns } from '../../src/app/runtime/storage/inspect/runs.js'
import type { Holdfast } from '../../src/client/index.js'
import { type AppCommandOptions, appOption, findTypes } from '../admin/apps.js'
import { clusterCommand, commandGroup, JSON_LINES } from '../command.js'
import { type Context, withCluster } from '../context.js'
import { printable } from '../output/printable.js'
import { oneLine, table } from '../output/tables.js'
import { type Terminal, writeLine, writeResult } from '../output/terminal.js'
import { startRunCommand } from './invoke.js'
import { type FilterOptions, labelOption, withFilters } from './workflow-bulk.js'
import { changeRunCommands, inspectRunCommands } from './workflow-run.js'

/** `holdfast workflow`. The subcommands that list runs are defined here, and those for a single run in workflow-run.ts. */
export function workflowCommand(context: Context): Command {
  const spec = {
    details: `
A run is named WORKFLOW/ID. Commands for one run exit with 1 if it does not exist, and with 5 if it
rejects the request. "list", "count" and "tasks" work without a running host.`,
  }
  return commandGroup('workflow', spec, [
    listCommand(context),
    countCommand(context),
    tasksCommand(context),
    ...inspectRunCommands(context),
    startRunCommand(context),
    ...changeRunCommands(context),
  ])
}

function listCommand(context: Context): Command {
  const command = clusterCommand('list', {
    summary: 'list runs, newest first',
    examples: [
      'holdfast workflow list',
      'holdfast workflow list verify-seller --status stuck --since 2h',
      'holdfast workflow list payment --status failed --label tenant=acme',
    ],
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
  const { status, diverged, since, until, limit, json } = options
  const filter = { labels: parseLabels(options.label), diverged, since, until }
  let remaining = limit || Number.POSITIVE_INFINITY
  for await (const run of searchRuns(db, workflow, status === undefined ? RUN_STATUSES : [status], filter)) {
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
    summary: 'count the runs of each workflow by status, and those that have diverged or use old code',
    examples: ['holdfast workflow count'],
  })
    .argument('[workflow]', 'only this workflow')
    .addOption(appOption('only workflows of this app'))
    .addOption(labelOption())
    .action(async (name: string | undefined, options: FilterOptions) => {
      const counts = await withCluster(context, options, (db) => readCounts(db, options, name))
      const rows = counts.map((each) => [each.app, each.workflow, ...RUN_STATUSES.map((status) => each[status])])
      const headings = ['APP', 'WORKFLOW', ...RUN_STATUSES.map((status) => status.toUpperCase())]
      await writeResult(
        context.terminal,
        options,
        counts,
        table(headings, rows) + formatCodeCounts(counts) + formatPatches(counts),
      )
    })
}

/** Lists the workflows whose open runs are not all known to be fine with the current code. */
function formatCodeCounts(counts: Awaited<ReturnType<typeof readCounts>>): string {
  const rows = counts
    .filter((each) => each.diverged + each.unchecked + each.onOldVersion + each.onOldPatch > 0)
    .map((each) => [each.app, each.workflow, each.diverged, each.unchecked, each.onOldVersion, each.onOldPatch])
  const headings = ['APP', 'WORKFLOW', 'DIVERGED', 'NOT CHECKED YET', 'OLD VERSION', 'OLD PATCH']
  return rows.length === 0 ? '' : `\n${table(headings, rows)}`
}

function formatPatches(counts: Awaited<ReturnType<typeof readCounts>>): string {
  const rows = counts.flatMap((each) =>
    each.patches.map((patch) => [each.app, each.workflow, oneLine(patch.name), patch.runs, nextStepFor(patch, each)]),
  )
  return rows.length === 0 ? '' : `\n${table(['APP', 'WORKFLOW', 'PATCH', 'RUNS', 'NEXT STEP'], rows)}`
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

async function readCounts(db: Holdfast, options: FilterOptions, name: string | undefined) {
  const labels = parseLabels(options.label)
  const workflows = await findTypes(db, options, 'workflow', name)
  return Promise.all(
    workflows.map(async (each) => ({ app: each.app, workflow: each.type, ...(await countRuns(db, each, labels)) })),
  )
}
