import type { Command } from 'commander'
import { RejectedError } from '../../src/app/entity/outcome.js'
import type { RunGraph, SchedulingOptions } from '../../src/app/workflow/types.js'
import { valueToJson } from '../../src/client/data/value-json.js'
import {
  type AppCommandOptions,
  appOption,
  parseValue,
  resultTimeout,
  withAppOf,
  withSchedulingOptions,
} from '../admin/apps.js'
import { clusterCommand } from '../command.js'
import type { Context } from '../context.js'
import { printable } from '../output/printable.js'
import { writeJson, writeResult } from '../output/terminal.js'

interface InvokeOptions extends AppCommandOptions, SchedulingOptions {
  readonly id?: string
  readonly async?: true
}

/** `holdfast invoke`. */
export function invokeCommand(context: Context): Command {
  const { terminal } = context
  const invoke = clusterCommand('invoke', {
    summary: 'call a function or workflow, and print its result',
    details: `
Waits until the run ends, and exits with 5 if it fails or is stuck. If you pass --timeout, it exits
with 3 after that time. Neither a timeout nor Ctrl-C stops the run.`,
    examples: [`holdfast invoke greet '"Ada"' --app shop`, 'holdfast invoke report --id june --async'],
  })
  return withSchedulingOptions(invoke)
    .argument('<name>', 'the function or workflow')
    .argument('[input]', 'the input, as JSON')
    .option('--id <id>', 'the id of the run, which makes the command safe to repeat')
    .option('--async', 'do not wait, and print the name of the run for "holdfast workflow result"')
    .addOption(appOption())
    .action((workflow: string, text: string | undefined, options: InvokeOptions, command: Command) => {
      const input = parseValue('the input', text)
      return withAppOf(context, options, ['workflow', workflow], async (app) => {
        const { id, fairnessKey, priority } = options
        const run = await app.start(workflow, input, { id, fairnessKey, priority })
        if (options.async)
          return writeResult(terminal, options, { workflow, id: run.id }, `${workflow}/${printable(run.id)}`)
        const result = await run
          .result({ timeout: resultTimeout(command) })
          .catch((error) => throwWithStack(run, error))
        await writeJson(terminal, valueToJson(result ?? null))
      })
    })
}

/** Adds the stack trace of the failed step to a run's error, if the user may read the run's graph. */
async function throwWithStack(run: { graph(): Promise<RunGraph> }, error: unknown): Promise<never> {
  if (!(error instanceof RejectedError) || error.code !== 'FAILED') throw error
  const graph = await run.graph().catch(() => null)
  const failure = graph?.nodes.find(({ name }) => name === graph.error?.step)?.failure
  throw failure ? new RejectedError(error.code, { ...graph?.error, ...failure }) : error
}
