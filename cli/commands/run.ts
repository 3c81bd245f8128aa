import { Argument, Command, Option } from 'commander'
import { type App, type HistoryEvent, RejectedError, type Run, type RunGraph, toMermaid, toSvg } from '../../src/app/index.js'
import { invalidArgument } from '../../src/common/base/arguments.js'
import { HoldfastError } from '../../src/common/base/errors.js'
import { valueToJson } from '../../src/client/data/value-json.js'
import { missingHostWarning, changesOf, dueText, jsonOf, timeOf, describeAttempt } from '../../src/app/console/commit-text.js'
import { readHosts } from '../../src/app/host/inspect/lists.js'
import {
  type AppCommandOptions,
  type EntityName,
  entityArgument,
  parseValue,
  storedKind,
  withApp,
  withAppOptions,
} from '../admin/apps.js'
import { type Context, withCluster } from '../context.js'
import { oneLine, table } from '../output/tables.js'
import { type Terminal, writeJson, writeLine } from '../output/terminal.js'
import { timeParser } from './runs.js'

const VIEWS = ['log', 'mermaid', 'svg', 'result'] as const

interface RunOptions extends AppCommandOptions, Partial<Record<(typeof VIEWS)[number], true>> {
  readonly at?: number
}

interface Action {
  /** Its arguments. Those in brackets may be left out; the last one is JSON, unless it is a name. */
  readonly takes: readonly string[]
  readonly about: string
  perform(run: Run, name: string, data: unknown, context: { app: App; at: number | undefined }): Promise<unknown>
}

const actions: Readonly<Record<string, Action>> = {
  start: {
    takes: ['[JSON]'],
    about: 'start it with this input',
    perform: ({ workflow, id }, _, input, { app }) => app.start(workflow, input, { id }),
  },
  post: {
    takes: ['EVENT', '[JSON]'],
    about: 'trigger an event',
    perform: (run, name, data, { at }) => run.signal(name, data, { at }),
  },
  retry: {
    takes: ['[TASK]'],
    about: 'try a failed task again, by default all',
    perform: async (run, name) => {
      if ((await run.retry(name)) === 0) throw new RejectedError('INVALID_STATE', `no task of ${run.id} has failed`)
    },
  },
  amend: {
    takes: ['NAME', 'JSON'],
    about: 'change an event or a result, and retry the tasks that failed with it',
    perform: (run, name, data) => run.override(name, data),
  },
  replay: {
    takes: ['EVENT', 'JSON'],
    about: 'run the task of a replay event again, and all behind it',
    perform: (run, name, data) => run.replay(name, data),
  },
  complete: {
    takes: ['TASK', '[JSON]'],
    about: 'set the result of a failed task without running it',
    perform: (run, name, data) => run.complete(name, data),
  },
  cancel: { takes: [], about: 'end it for good, and abort its tasks', perform: (run) => run.terminate() },
}

export function runCommand(context: Context): Command {
  const view = (name: string, about: string) =>
    new Option(`--${name}`, about).conflicts(VIEWS.filter((each) => each !== name))
  const usage = Object.entries(actions).map(
    ([name, { takes, about }]) => `  ${[name, ...takes].join(' ').padEnd(22)}${about}`,
  )
  const command = new Command('run')
    .description('show, start or repair one run of a workflow')
    .addArgument(entityArgument('<workflow/id>', 'the run'))
    .addArgument(new Argument('[action]', 'what to do before it is shown').choices(Object.keys(actions)))
    .argument('[arguments...]', 'of the action')
    .addOption(view('log', 'print all that has happened, oldest first'))
    .addOption(view('mermaid', 'print its graph for Mermaid'))
    .addOption(view('svg', 'print its graph as SVG'))
    .addOption(view('result', 'wait for its result until the deadline, and print that'))
    .option('--at <time>', 'for post: trigger it then, as in 2027-01-31T12:00Z, or 2h for in two hours', timeParser(1))
  return withAppOptions(command)
    .addHelpText(
      'after',
      `
Actions:
${usage.join('\n')}

Exits with 1 if there is no such run, and with 5 if it refuses.

Examples:
  holdfast run verify-seller/s-1 start '"s-1"'
  holdfast run verify-seller/s-1 post verdict '{"ok":true}' --result
  holdfast run verify-seller/s-1 --log`,
    )
    .action(({ kind, id }: EntityName, verb: string | undefined, texts: string[], options: RunOptions) => {
      if (options.at !== undefined && verb !== 'post') throw invalidArgument('the action', verb, 'post, for --at')
      const data = verb === undefined ? undefined : dataOf(verb, texts)
      return withCluster(context, options, async (db) => {
        const stored = await storedKind(db, options, kind, 'workflow')
        await withApp(db, { app: stored.app, deadlineMs: options.deadline }, async (app) => {
          const run = app.getRun(kind, id)
          if (verb !== undefined) await actions[verb]!.perform(run, texts[0]!, data, { app, at: options.at })
          await show(context.terminal, run, options)
          if (options.json || VIEWS.some((each) => options[each])) return
          const graph = await run.graph()
          const absent = missingHostWarning(graph, await readHosts(db, [stored.app], Date.now()))
          if (absent !== null) context.terminal.note(`\n${absent}\n`)
          if (graph.status === 'stuck')
            context.terminal.note('\nTo repair it: retry, amend an input, or complete; see --help.\n')
        })
      })
    })
}

function dataOf(verb: string, texts: readonly string[]): unknown {
  const { takes } = actions[verb]!
  if (texts.length > takes.length || texts.length < takes.filter((each) => !each.startsWith('[')).length) {
    throw new HoldfastError(
      'INVALID_ARGUMENT',
      `${verb} got ${texts.length} arguments; expected ${takes.join(' ') || 'none'}`,
    )
  }
  const text = texts[takes.findIndex((each) => each.includes('JSON'))]
  return text === undefined ? undefined : parseValue('the value', text)
}

async function show(terminal: Terminal, run: Run, { log, mermaid, svg, result, json }: RunOptions): Promise<void> {
  if (result) return writeJson(terminal, valueToJson((await run.result()) ?? null))
  if (log) {
    for (const entry of await run.history()) await writeLine(terminal, json ? jsonOf(entry) : entryText(entry))
    return
  }
  const graph = await run.graph()
  if (mermaid || svg) await terminal.write(svg ? await toSvg(graph) : toMermaid(graph))
  else await (json ? writeJson(terminal, valueToJson(graph)) : terminal.write(graphText(graph)))
}

function graphText({ workflow, id, status, updatedAt, input, result, nodes }: RunGraph): string {
  const rows = nodes.map((node) => {
    const details = [
      'value' in node && jsonOf(node.value),
      node.error,
      node.dueAt && `${dueText(node)} ${timeOf(node.dueAt)}`,
    ]
    return [
      node.name,
      node.task ?? node.type,
      node.status,
      node.execution,
      node.failures,
      oneLine(details.filter(Boolean).join('; ')),
    ]
  })
  const values = Object.entries({ input, result }).flatMap(([name, value]) =>
    value === undefined ? [] : `${name}: ${jsonOf(value)}`,
  )
  const head = [`${workflow}/${id} is ${status} since ${timeOf(updatedAt)}`, ...values].map(oneLine).join('\n')
  return `${head}\n\n${table(['NAME', 'WHAT', 'STATUS', 'EXECUTION', 'FAILURES', 'VALUE OR ERROR'], rows)}`
}

function entryText(entry: HistoryEvent): string {
  const { revision, timestamp, type, node = '', error = '' } = entry
  const details = [describeAttempt(entry), error, 'value' in entry ? jsonOf(entry.value) : '', changesOf(entry)]
  return [`${revision} ${timeOf(timestamp)} ${type} ${node}`.trim(), ...details.filter(Boolean)].map(oneLine).join('\n    ')
}
