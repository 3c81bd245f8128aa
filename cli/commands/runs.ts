import { Command, InvalidArgumentError, Option } from 'commander'
import type { RunStatus } from '../../src/app/index.js'
import { invalidArgument } from '../../src/common/base/arguments.js'
import type { Holdfast } from '../../src/client/index.js'
import { durationMs } from '../../src/common/base/duration.js'
import { readHosts, type StoredEntityType } from '../../src/app/host/inspect/lists.js'
import { countRuns, RUN_STATUSES, readStuckReason, searchRuns } from '../../src/app/host/inspect/runs.js'
import { type AppCommandOptions, storedKind, storedKinds, withApp, withAppOptions } from '../admin/apps.js'
import { integer } from '../input/arguments.js'
import { type Context, withCluster } from '../context.js'
import { oneLine, printable, table } from '../output/tables.js'
import { type Terminal, writeJson, writeLine } from '../output/terminal.js'

const LIMIT_DEFAULT = 100

interface RunsOptions extends AppCommandOptions {
  readonly is?: RunStatus
  readonly since?: number
  readonly until?: number
  readonly limit?: number
  readonly needs?: true
  readonly retry?: true
  readonly cancel?: true
}

export function runsCommand(context: Context): Command {
  const filters = ['is', 'since', 'until', 'limit', 'retry', 'cancel'] as const
  const command = new Command('runs')
    .description('count and search the runs of workflows; retry or cancel many')
    .argument('[workflow]', 'list its runs, newest first; without it and filters: counts of all workflows')
    .addOption(new Option('--is <status>', 'only runs with this status').choices(RUN_STATUSES))
    .option(
      '--since <time>',
      'only runs that got their status since then: 2027-01-31T12:00Z, or 2h for two hours ago',
      timeParser(-1),
    )
    .option('--until <time>', 'only runs that got it before then', timeParser(-1))
    .option(
      '--limit <count>',
      `at most this many; 0: all (default: ${LIMIT_DEFAULT} are listed, all are changed)`,
      integer({ min: 0, max: 1e15 }),
    )
    .option('--retry', 'try the failed tasks of these runs again')
    .addOption(new Option('--cancel', 'cancel these runs; needs --is').conflicts('retry'))
    .addOption(
      new Option('--needs', 'the versions of tasks that open runs name, and how many hosts run them').conflicts([
        ...filters,
      ]),
    )
  return withAppOptions(command)
    .addHelpText(
      'after',
      `
Counting and searching need no host.

Examples:
  holdfast runs
  holdfast runs verify-seller --is stuck --since 2h
  holdfast runs verify-seller --is stuck --retry
  holdfast runs --needs`,
    )
    .action((name: string | undefined, options: RunsOptions) =>
      withCluster(context, options, async (db) => {
        const { terminal } = context
        const filter = filters.find((each) => options[each] !== undefined)
        const changes = options.retry ?? options.cancel
        if (name === undefined && changes) throw invalidArgument('the workflow', name, 'its name, to change its runs')
        const kinds =
          name === undefined
            ? await storedKinds(db, options, 'workflow')
            : [await storedKind(db, options, name, 'workflow')]
        if (options.needs) await writeNeeds(terminal, db, kinds, options)
        else if (name === undefined && filter === undefined) await writeCounts(terminal, db, kinds, options)
        else for (const kind of kinds) await (changes ? changeRuns : writeRuns)(terminal, db, kind, options)
      }),
    )
}

/** A time in ISO 8601, or a duration from now in this direction. */
export function timeParser(direction: 1 | -1): (text: string) => number {
  return (text) => {
    if (/^\d+(ms|[smhd])$/.test(text)) return Date.now() + direction * durationMs('the time', text)
    if (/^\d{4}-/.test(text) && Number.isFinite(Date.parse(text))) return Date.parse(text)
    throw new InvalidArgumentError('Expected a time as in 2027-01-31T12:00Z, or a duration as in 90s, 10m, 2h, 7d.')
  }
}

async function writeCounts(terminal: Terminal, db: Holdfast, kinds: readonly StoredEntityType[], { json }: RunsOptions) {
  const all = await Promise.all(
    kinds.map(async (each) => ({ app: each.app, workflow: each.type, ...(await countRuns(db, each)) })),
  )
  if (json) return writeJson(terminal, all)
  const rows = all.map((each) => [each.app, each.workflow, ...RUN_STATUSES.map((is) => each[is])])
  await terminal.write(table(['APP', 'WORKFLOW', ...RUN_STATUSES.map((is) => is.toUpperCase())], rows))
}

async function writeNeeds(terminal: Terminal, db: Holdfast, kinds: readonly StoredEntityType[], { json }: RunsOptions) {
  const needs = []
  for (const each of kinds) {
    const up = (await readHosts(db, [each.app], Date.now())).filter((host) => host.up)
    for (const [task, runs] of Object.entries((await countRuns(db, each)).requiredTasks)) {
      needs.push({
        app: each.app,
        workflow: each.type,
        task,
        runs,
        hosts: up.filter(({ tasks }) => task in tasks).length,
      })
    }
  }
  if (json) return writeJson(terminal, needs)
  await terminal.write(table(['APP', 'WORKFLOW', 'TASK', 'OPEN RUNS', 'HOSTS'], needs.map(Object.values)))
}

async function writeRuns(terminal: Terminal, db: Holdfast, kind: StoredEntityType, options: RunsOptions) {
  const { is, since, until, limit = LIMIT_DEFAULT } = options
  let left = limit || Number.POSITIVE_INFINITY
  for await (const run of searchRuns(db, kind, is === undefined ? RUN_STATUSES : [is], { since, until })) {
    if (left-- === 0) return terminal.note(`there are more than ${limit}; --limit 0 prints all\n`)
    const line = `${new Date(run.updatedAt).toISOString()}  ${run.status.padEnd(9)}  ${kind.type}/${printable(run.id)}`
    await writeLine(
      terminal,
      options.json
        ? JSON.stringify({ workflow: kind.type, ...run })
        : `${line}  ${oneLine(await readStuckReason(db, kind, run))}`.trimEnd(),
    )
  }
}

async function changeRuns(terminal: Terminal, db: Holdfast, { app, type }: StoredEntityType, options: RunsOptions) {
  const { is: status, since, until, limit, cancel } = options
  if (cancel && status === undefined) throw invalidArgument('--is', status, "running or stuck, as --cancel can't be undone")
  const count = await withApp(db, { app, deadlineMs: options.deadline }, (opened) => {
    const runs = opened.listRuns({ workflow: type, status, since, until, limit: limit || undefined })
    return cancel ? runs.terminate() : runs.retry()
  })
  const what = cancel ? 'cancelled' : 'retried'
  await (options.json ? writeJson(terminal, { [what]: count }) : writeLine(terminal, `${count} ${what}`))
}
