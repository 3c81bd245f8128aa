import { type Command, Option } from 'commander'
import type { Run, RunDescription, StartOptions } from '../../src/app/index.js'
import { parseLabels } from '../../src/app/model/workflow/api/labels.js'
import { RunOutcomeError } from '../../src/app/model/workflow/errors/run-outcome-error.js'
import { valueToJson } from '../../src/client/data/value-json.js'
import { invalidArgument } from '../../src/common/base/arguments.js'
import { type AppCommandOptions, appOption, parseValue, resultTimeout, withAppOf } from '../admin/apps.js'
import { clusterCommand } from '../command.js'
import type { Context } from '../context.js'
import { integer } from '../input/arguments.js'
import { printable } from '../output/printable.js'
import { writeJson, writeResult } from '../output/terminal.js'
import { labelOption } from './workflow-bulk.js'

interface StartFlags extends AppCommandOptions, Omit<StartOptions, 'signal' | 'labels'> {
  readonly label?: readonly string[]
  readonly signal?: string
  readonly signalValue?: string
  readonly idempotencyKey?: string
}

/** `holdfast invoke`, which corresponds to `app.invoke`. */
export function invokeCommand(context: Context): Command {
  const invoke = clusterCommand('invoke', {
    details: `
Waits until the run ends, and exits with 5 if it fails or is stuck. If you pass --timeout, it exits
with 3 after that time. Neither a timeout nor Ctrl-C stops the run. To start a run without waiting,
use "holdfast workflow start".`,
    examples: [`holdfast invoke greet '"Ada"' --app shop`, 'holdfast invoke report --id june'],
  })
  return withStartAction(context, invoke, async (run) => {
    const result = await run.result({ timeout: resultTimeout(invoke) }).catch((error) => throwWithStack(run, error))
    await writeJson(context.terminal, valueToJson(result ?? null))
  })
}

/** `holdfast workflow start`, which corresponds to `app.start`. */
export function startRunCommand(context: Context): Command {
  const start = clusterCommand('start', {
    summary: 'start a run, and print its name',
    details: 'To wait for the result, use "holdfast workflow result", or "holdfast invoke" instead.',
    examples: [`holdfast workflow start verify-seller '"ann"' --id s-1`],
  })
  return withStartAction(context, start, ({ workflow, id }, options) =>
    writeResult(context.terminal, options, { workflow, id }, `${workflow}/${printable(id)}`),
  )
}

/** Makes a command start a run, and pass it to `report`. */
function withStartAction(
  context: Context,
  command: Command,
  report: (run: Run, options: StartFlags) => Promise<void>,
): Command {
  return command
    .argument('<workflow>', 'the function or workflow')
    .argument('[input]', 'the input, as JSON')
    .option('--id <id>', 'the id of the run, which makes the command safe to repeat')
    .addOption(
      new Option('--reuse-id <policy>', 'replace an ended run with this id').choices(['never', 'ifFailed', 'ifEnded']),
    )
    .option('--signal <name>', 'signal the run with this id, and start it only if it does not exist')
    .option('--signal-value <json>', 'the value of that signal')
    .option('--idempotency-key <key>', 'makes that signal safe to repeat')
    .addOption(labelOption('a label by which the run and its children can be found'))
    .option('--owner <caller>', 'the signed-in user who may use the run')
    .option('--fairness-key <key>', 'the key by which waiting work takes turns, such as a tenant')
    .option('--priority <n>', 'from 1 (first) to 5 (last); the default is 3', integer({ min: 1, max: 5 }))
    .addOption(appOption())
    .action((workflow: string, text: string | undefined, options: StartFlags) => {
      if (workflow.includes('/'))
        throw invalidArgument('the workflow', workflow, "its name; pass the run's id with --id")
      const input = parseValue('the input', text)
      const { id, owner, fairnessKey, priority, reuseId } = options
      const labels = parseLabels(options.label)
      const signal = signalOf(options)
      return withAppOf(context, options, ['workflow', workflow], async (app) =>
        report(
          await app.start(workflow, input, { id, owner, fairnessKey, priority, labels, reuseId, withSignal: signal }),
          options,
        ),
      )
    })
}

function signalOf({ signal: name, signalValue, idempotencyKey }: StartFlags): StartOptions['withSignal'] {
  if (name !== undefined) return { name, data: parseValue('--signal-value', signalValue), idempotencyKey }
  if (signalValue === undefined && idempotencyKey === undefined) return undefined
  throw invalidArgument('--signal', name, 'the name of the signal to which --signal-value and --idempotency-key belong')
}

/** Adds the stack trace of the failed step to a run's error, if the user may read the run's steps. */
async function throwWithStack(run: { describe(): Promise<RunDescription> }, error: unknown): Promise<never> {
  if (!(error instanceof RunOutcomeError) || error.code !== 'FAILED') throw error
  const description = await run.describe().catch(() => null)
  const failure = description?.steps.find(({ name }) => name === description.error?.step)?.failure
  throw failure ? new RunOutcomeError(error.code, { ...description?.error, ...failure }) : error
}
