import type { AuthApi } from '../../src/client/index.js'
import { HoldfastError } from '../../src/common/base/errors.js'
import { type Context, withCluster } from '../context.js'
import type { ClusterOptions } from '../input/arguments.js'
import { writeJson, writeLine } from '../output/terminal.js'

/** Applies a change to the users or roles, then prints `message`, and the `password` if one was generated for the change. */
export function changeAuth(
  context: Context,
  options: ClusterOptions,
  { message, password }: { message: string; password?: string | undefined },
  change: (auth: AuthApi) => Promise<{ changed: boolean }>,
): Promise<void> {
  const { terminal } = context
  return withCluster(context, options, async ({ auth }) => {
    const { user } = await auth.whoAmI()
    const { changed } = await change(auth)
    // A node that does not authenticate its clients reports the user name '-'.
    if (user === '-')
      terminal.note('permissions are enforced only by nodes that run with --certs and without --insecure\n')
    if (options.json) return writeJson(terminal, { changed, password })
    if (password !== undefined) terminal.note(`${message}, with this password, which is shown only once:\n`)
    await writeLine(terminal, password ?? message)
  })
}

/** Deletes a user or role. A missing one is an error, so that a misspelled name does not look like a revocation. */
export function deleteUserOrRole(context: Context, options: ClusterOptions, type: 'user' | 'role', name: string) {
  return changeAuth(context, options, { message: `deleted ${type} ${name}` }, async (auth) => {
    const result = await (type === 'user' ? auth.deleteUser(name) : auth.deleteRole(name))
    if (!result.changed) throw new HoldfastError('CONDITION_FAILED', `there is no ${type} ${name}`)
    return result
  })
}
