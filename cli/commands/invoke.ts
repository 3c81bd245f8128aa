import type { Command } from 'commander'
import { valueToJson } from '../../src/client/data/value-json.js'
import { type AppCommandOptions, appOption, parseValue, resultTimeout, withAppOf } from '../admin/apps.js'
import { clusterCommand } from '../command.js'
import type { Context } from '../context.js'
import { printable } from '../output/tables.js'
import { writeJson, writeResult } from '../output/terminal.js'

interface InvokeOptions extends AppCommandOptions {
  readonly id?: string
  readonly async?: true
}

/** `holdfast invoke`. */
export function invokeCommand(context: Context): Command {
  const { terminal } = context
  return clusterCommand('invoke', {
    summary: 'call a function or workflow, and print its result',
    details: `
Waits until the run ends, and exits with 5 if it fails or is stuck. If you pass --timeout, it exits
with 3 after that time. Neither a timeout nor Ctrl-C stops the run.`,
    examples: [`holdfast invoke greet '"Ada"' --app shop`, 'holdfast invoke report --id june --async'],
  })
    .argument('<name>', 'the function or workflow')
    .argument('[input]', 'the input, as JSON')
    .option('--id <id>', 'the id of the run, which makes the command safe to repeat')
    .option('--async', 'do not wait, and print the name of the run for "holdfast workflow result"')
    .addOption(appOption())
    .action((workflow: string, text: string | undefined, options: InvokeOptions, command: Command) => {
      const input = parseValue('the input', text)
      return withAppOf(context, options, ['workflow', workflow], async (app) => {
        const run = await app.start(workflow, input, { id: options.id })
        if (options.async)
          await writeResult(terminal, options, { workflow, id: run.id }, `${workflow}/${printable(run.id)}`)
        else await writeJson(terminal, valueToJson((await run.result({ timeout: resultTimeout(command) })) ?? null))
      })
    })
}
