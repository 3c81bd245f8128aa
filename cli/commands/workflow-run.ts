import { type Command, Option } from 'commander'
import type { HistoryEvent, Run, RunDescription, RunList, StepDescription } from '../../src/app/index.js'
import { RejectedError } from '../../src/app/model/entity/calls/outcome.js'
import { formatLabels } from '../../src/app/model/workflow/api/labels.js'
import { failureLines } from '../../src/app/model/workflow/errors/failure.js'
import { toMermaid } from '../../src/app/model/workflow/graphs/diagram.js'
import { journalToJson } from '../../src/app/model/workflow/rows/journal-file.js'
import { describeLargeValue, isLargeValue } from '../../src/app/model/workflow/rows/large-values.js'
import { isFinished } from '../../src/app/model/workflow/state/run.js'
import { DISCARD_REASONS } from '../../src/app/model/workflow/state/unread-signals.js'
import {
  type LimitHolder,
  NO_HOLDER_ADVICE,
  readLimitHolders,
} from '../../src/app/runtime/storage/inspect/limit-holders.js'
import { readHosts } from '../../src/app/runtime/storage/inspect/lists.js'
import { valueToJson } from '../../src/client/data/value-json.js'
import {
  changesOf,
  describeAttempt,
  dueText,
  durationText,
  heldLimitsText,
  jsonOf,
  missingHostWarning,
  stepKindOf,
  timeOf,
} from '../../src/platform/console/commit-text.js'
import { toSvg } from '../../src/platform/console/drawing.js'
import { stepTimesOf } from '../../src/platform/console/step-times.js'
import {
  type AppCommandOptions,
  appOption,
  type EntityName,
  entityArgument,
  parseValue,
  resultTimeout,
  withAppOf,
} from '../admin/apps.js'
import { clusterCommand } from '../command.js'
import type { Context } from '../context.js'
import { pointInTime } from '../input/arguments.js'
import { EXIT_NOT_FOUND } from '../output/exit-codes.js'
import { printable } from '../output/printable.js'
import { afterOutput } from '../output/run-output.js'
import { oneLine, table } from '../output/tables.js'
import { writeJson, writeLine, writeResult } from '../output/terminal.js'
import { type BulkOptions, type BulkVerb, changeAllRuns, runOrAllCommand, singleRunOf } from './workflow-bulk.js'

const CHILDREN_SHOWN = 5
const FINISHED_STEPS_SHOWN = 50
const SIGNALS_SHOWN = 5

interface ChangeOptions extends AppCommandOptions {
  readonly wait?: true
  readonly force?: true
  readonly at?: number
  readonly question?: string
  readonly idempotencyKey?: string
}

/** The repairs that one run and a list of runs have in common. */
type Repairable<Result> = {
  [Name in 'restart' | 'complete' | 'override']: (...args: Parameters<RunList[Name]>) => Promise<Result>
}

/** Creates a subcommand of `holdfast workflow` whose first argument is a run. */
function runCommand(verb: string, summary: string, exampleArguments = ''): Command {
  const example = `holdfast workflow ${verb} verify-seller/s-1 ${exampleArguments}`.trimEnd()
  return clusterCommand(verb, { summary, examples: [example] })
    .addArgument(entityArgument('<workflow/id>', 'the run'))
    .addOption(appOption())
}

function withRun<T>(
  context: Context,
  { type, id }: EntityName,
  options: AppCommandOptions,
  use: (run: Run) => Promise<T>,
): Promise<T> {
  return withAppOf(context, options, ['workflow', type], (app) => use(app.getRun(type, id)))
}

/** The subcommands of `holdfast workflow` that show one run. */
export function inspectRunCommands(context: Context): Command[] {
  const { terminal } = context
  return [
    runCommand('describe', 'show the status of a run and of each of its steps, or draw them', '--format svg > run.svg')
      .addOption(
        new Option('--format <format>', 'a table, or a diagram')
          .choices(['table', 'mermaid', 'svg'])
          .default('table')
          .conflicts('json'),
      )
      .action(async (name: EntityName, options: AppCommandOptions & { format: string }) => {
        if (options.format === 'table') return showRun(context, name, options)
        const description = await withRun(context, name, options, (run) => run.describe())
        await writeResult(
          terminal,
          options,
          description,
          options.format === 'svg' ? await toSvg(description) : toMermaid(description),
        )
      }),
    runCommand('history', 'print the events of a run, oldest first').action(
      async (name: EntityName, options: AppCommandOptions) => {
        const events = await withRun(context, name, options, (run) => run.history())
        for (const event of events) await writeLine(terminal, options.json ? jsonOf(event) : formatEvent(event))
      },
    ),
    runCommand('journal', "print a workflow function's journal as JSON, for checkReplay", '> journal.json').action(
      async (name: EntityName, options: AppCommandOptions) => {
        const journal = await withRun(context, name, options, (run) => run.journal())
        await writeJson(terminal, journalToJson(journal))
      },
    ),
    queryCommand(context),
    runCommand('result', 'wait for the result of a run, up to --timeout if given, and print it', '--timeout 5m')
      .option('-f, --follow', 'first print what its steps write, as they do')
      .action(async (name: EntityName, options: AppCommandOptions & { follow?: true }, command: Command) => {
        const result = await withRun(context, name, options, (run) => {
          const outcome = run.result({ timeout: resultTimeout(command) })
          return options.follow ? afterOutput(terminal, run, outcome, Boolean(options.json)) : outcome
        })
        await writeJson(terminal, valueToJson(result ?? null))
      }),
  ]
}

/** The subcommands of `holdfast workflow` that change one run. All except `update` print the run afterwards. */
export function changeRunCommands(context: Context): Command[] {
  /** Creates the action of a command whose arguments are a run, the name of a step, and a JSON value. */
  const withValue =
    (change: (run: Run, step: string, value: unknown, options: ChangeOptions) => Promise<unknown>) =>
    (name: EntityName, step: string, text: string | undefined, options: ChangeOptions) => {
      const value = parseValue('the value', text)
      return showRun(context, name, options, (run) => change(run, step, value, options))
    }
  /** Like `withValue`, for a repair that a list of runs has too. */
  const repair =
    (
      verb: BulkVerb,
      apply: <T>(target: Repairable<T>, step: string, value: unknown, options: ChangeOptions) => Promise<T>,
    ) =>
    (target: string, step: string, text: string | undefined, options: ChangeOptions & BulkOptions) => {
      const value = parseValue('the value', text)
      if (options.all) return changeAllRuns(context, verb, target, options, (runs) => apply(runs, step, value, options))
      return showRun(context, singleRunOf(target, options), options, (run) => apply<void>(run, step, value, options))
    }
  const commands = [
    runCommand('signal', 'send a signal to a run', `verdict '{"ok":true}' --wait`)
      .argument('<signal>', 'the name of the signal')
      .argument('[value]', 'its value, as JSON')
      .option('--question <question>', 'answer this question, and fail unless it is open')
      .option(
        '--at <time>',
        'deliver the signal later: 2027-01-31T12:00Z, or 2h for two hours from now',
        pointInTime('future'),
      )
      .option(
        '--idempotency-key <key>',
        'makes the command safe to repeat for a workflow function, which queues every signal',
      )
      .action(
        withValue((run, signal, value, { at, idempotencyKey, question }) =>
          run.signal(signal, value, { at, idempotencyKey, question }),
        ),
      ),
    retryCommand(context),
    runOrAllCommand(
      'override',
      'replace a signal value or task result, and retry the tasks that failed with it',
      `verdict '{"ok":false}'`,
    )
      .argument('<step>', 'the name of the signal or task')
      .argument('<value>', 'the new value, as JSON')
      .action(repair('override', (target, step, value) => target.override(step, value))),
    runOrAllCommand('restart', 'run a step and all later ones again, or start a failed run over', 'check')
      .argument('[step]', "the step (default: the first of the function's round), or a graph's restart input")
      .argument('[value]', 'the value of the restart input, as JSON')
      .option(
        '--force',
        'also repeat entity commands, transactions, child runs, steps started with this one, and the work of a diverged run',
      )
      .action(repair('restart', (target, step, value, { force }) => target.restart(step, { value, force }))),
    runOrAllCommand('complete', 'set the result of a failed step without running it, or end a sleep', 'notify true')
      .argument('<step>', 'the name of the step')
      .argument('[result]', 'its result, as JSON')
      .action(repair('complete', (target, step, result) => target.complete(step, result))),
  ]
  for (const command of commands)
    command.addOption(
      new Option('--wait', "then wait up to --timeout for the run's result, and print only that").conflicts('all'),
    )
  return [
    updateCommand(context),
    ...commands,
    endCommand(context, 'cancel', 'stop a run and its children, and run their compensations'),
    endCommand(context, 'terminate', 'end a run and its children at once, without compensating'),
    deleteCommand(context),
  ]
}

function queryCommand(context: Context): Command {
  const print = (value: unknown) => writeLine(context.terminal, jsonOf(value ?? null))
  return runCommand('query', 'print a value that a run has published, or null if it has none yet', 'progress --watch')
    .argument('<name>', 'the name of the value')
    .option('-w, --watch', 'print a line whenever the value changes, until the run ends')
    .action((target: EntityName, name: string, options: AppCommandOptions & { watch?: true }) =>
      withRun(context, target, options, async (run) => {
        if (!options.watch) return print(await run.query(name))
        for await (const value of run.watch(name)) await print(value)
      }),
    )
}

function updateCommand(context: Context): Command {
  return runCommand('update', "send an update to a run, and print its handler's answer", 'extend 3')
    .argument('<update>', 'the name of the update')
    .argument('[value]', 'its value, as JSON')
    .option('--idempotency-key <key>', 'makes the command safe to repeat: it then prints the same answer')
    .action(async (target: EntityName, name: string, text: string | undefined, options: ChangeOptions) => {
      const value = parseValue('the value', text)
      const { idempotencyKey, timeout } = options
      const answer = await withRun(context, target, options, (run) =>
        run.update(name, value, { idempotencyKey, timeout }),
      )
      await writeJson(context.terminal, valueToJson(answer ?? null))
    })
}

function retryCommand(context: Context): Command {
  return runOrAllCommand('retry', 'retry the failed steps of a run')
    .argument('[step]', 'only this step')
    .option('--force', 'retry the named step even if that repeats the effects of a child run')
    .action((target: string, step: string | undefined, options: ChangeOptions & BulkOptions & { force?: true }) => {
      if (options.all)
        return changeAllRuns(context, 'retry', target, options, (runs) => runs.retry(step, { force: options.force }))
      return showRun(context, singleRunOf(target, options), options, async (run) => {
        const retried = await run.retry(step, { force: options.force })
        if (retried > 0) return
        const { status } = await run.describe()
        throw new RejectedError('INVALID_STATE', `${run.id} is ${status}, and has no task to retry`)
      })
    })
}

function deleteCommand(context: Context): Command {
  const summary = 'permanently delete a finished run, with its history, output and children'
  return runOrAllCommand('delete', summary).action(async (target: string, options: BulkOptions) => {
    if (options.all) return changeAllRuns(context, 'delete', target, options, (runs) => runs.delete())
    const { type, id } = singleRunOf(target, options)
    const existed = await withAppOf(context, options, ['workflow', type], (app) => app.getRun(type, id).delete())
    if (existed) return writeResult(context.terminal, options, { deleted: 1 }, 'deleted')
    context.exitCode = EXIT_NOT_FOUND
    context.terminal.note(`not found: ${type}/${id} does not exist\n`)
  })
}

function endCommand(context: Context, verb: 'cancel' | 'terminate', summary: string): Command {
  return runOrAllCommand(verb, summary).action((target: string, options: BulkOptions) => {
    if (options.all) return changeAllRuns(context, verb, target, options, (runs) => runs[verb]())
    return showRun(context, singleRunOf(target, options), options, (run) => run[verb]())
  })
}

/** Applies `change` to a run, if given. Then prints the run's result (with --wait), or its status and advice on any problem. */
function showRun(
  context: Context,
  { type, id }: EntityName,
  options: ChangeOptions,
  change?: (run: Run) => Promise<unknown>,
): Promise<void> {
  const { terminal } = context
  return withAppOf(context, options, ['workflow', type], async (app, { db, appName }) => {
    const run = app.getRun(type, id)
    await change?.(run)
    if (options.wait) return writeJson(terminal, valueToJson((await run.result({ timeout: options.timeout })) ?? null))
    const description = await run.describe()
    if (options.json) return writeJson(terminal, valueToJson(description))
    await terminal.write(formatRun(description))
    const missingWorkers = missingHostWarning(description, await readHosts(db, [appName], Date.now()))
    if (missingWorkers !== null) terminal.note(`\n${missingWorkers}\n`)
    const { waitingFor } = description
    if (waitingFor) terminal.note(`\n${holderAdvice(waitingFor, await readLimitHolders(db, appName, waitingFor))}\n`)
    // A step without a worker needs a host rather than a repair, as its error says.
    const lacksWorker = description.steps.some(({ hasNoWorker }) => hasNoWorker)
    if (description.status === 'stuck' && !lacksWorker) terminal.note(`\n${repairAdvice(description)}\n`)
  })
}

function holderAdvice(limit: string, holders: readonly LimitHolder[]): string {
  if (holders.length === 0) return printable(`The run waits for the limit ${limit}. ${NO_HOLDER_ADVICE}`)
  const names = holders.map(({ workflow, id, status = 'gone', failure }) => {
    const state = failure === undefined || status === 'stuck' ? status : `${status}, and ${failure}`
    return `${workflow}/${id} (${state})`
  })
  const isStuck = holders.some(({ status }) => status === 'stuck')
  const advice = isStuck ? ' A stuck run keeps its permit until you repair or cancel it.' : ''
  return printable(`The limit ${limit} is held by ${names.join(', ')}.${advice}`)
}

/** Only `retry` is passed down, so the other repairs need the name of the run that has the failed step. */
function repairAdvice({ workflow, id, round, steps, stuckOn }: RunDescription): string {
  if (steps.some(({ type, status }) => type === 'function' && status === 'stuck'))
    return 'The run goes on once you deploy or roll back to code that can continue it. Or use retry or restart: see `holdfast workflow --help`.'
  const repairs = round === undefined ? 'retry, override or complete' : 'retry, complete or restart'
  if (stuckOn === undefined || (stuckOn.workflow === workflow && stuckOn.id === id))
    return `Repair it with ${repairs}: see \`holdfast workflow --help\`.`
  const describe = printable(`holdfast workflow describe '${stuckOn.workflow}/${stuckOn.id}'`)
  return `The cause is in a descendant. Retry this run, or see that one for other repairs:\n  ${describe}`
}

function formatRun({
  workflow,
  id,
  status,
  updatedAt,
  input,
  result,
  steps: allSteps,
  parent,
  error,
  endingAs,
  waitingFor,
  heldLimits,
  round,
  unreadSignals = [],
  discardedSignals,
  published = {},
  warnings = [],
  labels,
}: RunDescription): string {
  const steps = round === undefined ? allSteps : recentSteps(allSteps)
  const untilMs = isFinished(status) ? updatedAt : Date.now()
  const rows = steps.map((step) => {
    const times = stepTimesOf(step, untilMs)
    const details = [
      step.question && `question ${jsonOf(step.question)}`,
      step.isUpdate && 'takes updates',
      'value' in step && formatValue(step.value),
      step.waitingFor && `waiting for the limit ${step.waitingFor}${heldLimitsText(step.heldLimits)}`,
      step.error,
      step.compensates && `compensates ${step.compensates}`,
      step.progress && `progress ${jsonOf(step.progress.value)}`,
      step.type === 'map' && step.children && `${step.children.completed} of ${step.children.total} completed`,
      step.dueAt && `${dueText(step)} ${timeOf(step.dueAt)}`,
    ]
    return [
      step.name,
      stepKindOf(step),
      step.children?.stuck ? 'child stuck' : step.status,
      ...(round === undefined ? [step.execution] : []),
      step.failures,
      times === undefined ? '' : timeOf(times.startedAt),
      times === undefined ? '' : durationText(times.durationMs),
      oneLine(details.filter(Boolean).join('; ')),
    ]
  })
  const values = Object.entries({ input, result, error }).flatMap(([name, value]) =>
    value === undefined ? [] : `${name}: ${formatValue(value)}`,
  )
  if (parent) values.push(`parent: ${parent.type}/${parent.id}`)
  if (waitingFor) values.push(`waiting for the limit ${waitingFor}${heldLimitsText(heldLimits)}`)
  if (endingAs) values.push(`stopping, and will end as ${endingAs}`)
  if (round) values.push(`times continued as new: ${round}`)
  for (const [name, value] of Object.entries(published)) values.push(`published ${name}: ${formatValue(value)}`)
  values.push(...formatUnreadSignals(unreadSignals, isFinished(status)), ...formatDiscardedSignals(discardedSignals))
  const own = allSteps.find(({ type }) => type === 'function')
  // The failure is printed in full below the steps.
  const isHeldUp = own?.error && own.error !== own.failure?.message && !isFinished(status)
  // The message ends with its advice, so it must not be truncated.
  const obstacle = isHeldUp ? [printable(`the function cannot go on: ${own.error}`)] : []
  if (round !== undefined && steps.length < allSteps.length - 1)
    values.push('earlier steps are left out: see holdfast workflow history')
  const headings = [
    'STEP',
    'TYPE',
    'STATUS',
    ...(round === undefined ? ['RESTART'] : []),
    'FAILURES',
    'STARTED',
    'DURATION',
    'VALUE OR ERROR',
  ]
  const facts = [`${workflow}/${id} is ${status} since ${timeOf(updatedAt)}`, ...values].map(oneLine)
  const header = [...facts, ...obstacle].join('\n')
  const traces = [...allSteps.filter(({ type }) => type === 'function'), ...steps].map(({ name, type, failure }) =>
    failure
      ? `\n${failureLines(failure, `${type === 'function' ? workflow : name} threw `)
          .map(printable)
          .join('\n')}\n`
      : '',
  )
  // A warning ends with its advice, so it is not shortened to one line.
  const notes = warnings.map((warning) => `\nwarning: ${printable(warning)}`).join('')
  const labelLines = formatLabels(labels).map((label) => `\nlabel: ${printable(label)}`)
  return `${header}${labelLines.join('')}${notes}\n\n${table(headings, rows)}${formatChildren(steps)}${traces.join('')}`
}

/** Returns the open steps of a function, and its last finished ones. The function itself is not a step. */
function recentSteps([, ...steps]: RunDescription['steps']): RunDescription['steps'] {
  const isOpen = ({ status, compensates }: StepDescription) =>
    status === 'pending' ? compensates === undefined : ['waiting', 'running', 'retrying', 'stuck'].includes(status)
  return steps.filter((step, index) => isOpen(step) || index >= steps.length - FINISHED_STEPS_SHOWN)
}

function formatUnreadSignals(signals: NonNullable<RunDescription['unreadSignals']>, hasEnded: boolean): string[] {
  const shown = signals.slice(0, SIGNALS_SHOWN).map(({ name, value, awaitsSuccessor }) => {
    const fate = awaitsSuccessor ? ' (waits for the next run)' : hasEnded ? ' (discarded)' : ''
    return `unread signal${fate}: ${name} ${formatValue(value ?? null)}`
  })
  return signals.length > shown.length ? [...shown, `and ${signals.length - shown.length} more unread signals`] : shown
}

function formatDiscardedSignals(
  { total, last }: RunDescription['discardedSignals'] = { total: 0, last: [] },
): string[] {
  const shown = last.slice(-SIGNALS_SHOWN).map(({ name, value, isTruncated, reason }) => {
    const data = isTruncated ? '(too large to keep)' : formatValue(value ?? null)
    return `discarded signal (${DISCARD_REASONS[reason]}): ${name} ${data}`
  })
  return total > shown.length ? [...shown, `and ${total - shown.length} earlier discarded signals`] : shown
}

/** Lists the child runs that matter most for each step. The history has all of them. */
function formatChildren(steps: RunDescription['steps']): string {
  const rows = steps.flatMap(({ name, children }) => {
    if (children === undefined) return []
    const { workflow, failed, open, lastCompleted } = children
    return Object.entries({ failed, open, completed: lastCompleted ? [lastCompleted] : [] }).flatMap(([status, ids]) =>
      // The quotes keep a shell from expanding the $ in the id.
      ids.slice(0, CHILDREN_SHOWN).map((id) => [name, status, `'${workflow}/${id}'`]),
    )
  })
  return rows.length === 0 ? '' : `\n${table(['STEP', 'STATUS', 'CHILD RUN'], rows)}`
}

function formatEvent(event: HistoryEvent): string {
  const { revision, timestamp, type, step = '', error = '', child = '', failure } = event
  const details = [
    child,
    event.limit ?? '',
    describeAttempt(event),
    error,
    'value' in event ? formatValue(event.value) : '',
    changesOf(event),
  ]
  return [`${revision} ${timeOf(timestamp)} ${type} ${step}`.trim(), ...details.filter(Boolean)]
    .map(oneLine)
    .concat(failure ? failureLines(failure).map(printable) : [])
    .join('\n    ')
}

function formatValue(value: unknown): string {
  return isLargeValue(value) ? describeLargeValue(value) : jsonOf(value)
}
