import { Command } from 'commander'
import { HoldfastError } from '../../src/common/base/errors.js'
import type { AuthApi } from '../../src/client/index.js'
import { type ClusterOptions, deadlineOption, endpointOption, jsonOption } from '../input/arguments.js'
import { type Context, withCluster } from '../context.js'
import { writeJson, writeLine } from '../output/terminal.js'

export interface ChangeOptions extends ClusterOptions {
  readonly wayBack: boolean
}

export function accessCommand(name: string, description: string): Command {
  return new Command(name)
    .description(description)
    .addOption(endpointOption())
    .addOption(deadlineOption())
    .addOption(jsonOption())
}

export function changeCommand(name: string, description: string): Command {
  return accessCommand(name, description).option(
    '--no-way-back',
    "in a cluster made by 0.1.0: accept that it can't go back to that",
  )
}

/** Makes a change of users or roles, and prints `said`, with a secret that was drawn for it. */
export function change(
  context: Context,
  options: ChangeOptions,
  { said, secret }: { said: string; secret?: string | undefined },
  action: (access: AuthApi) => Promise<{ changed: boolean }>,
): Promise<void> {
  const { terminal } = context
  return withCluster(context, options, async ({ auth }) => {
    const { user } = await auth.whoAmI()
    if (options.wayBack === false) await auth.finalizeUpgrade()
    const { changed } = await action(auth)
    if (user === '-') terminal.note('rights hold only at nodes that run with --certs and without --insecure\n')
    if (options.json) return writeJson(terminal, { changed, secret })
    if (secret !== undefined) terminal.note(`${said}, with this secret, which is shown only once:\n`)
    await writeLine(terminal, secret ?? said)
  })
}

/** A misspelled name must not look like a revocation. */
export function existed(what: string): (result: { changed: boolean }) => { changed: boolean } {
  return (result) => {
    if (!result.changed) throw new HoldfastError('CONDITION_FAILED', `there is no ${what}`)
    return result
  }
}
