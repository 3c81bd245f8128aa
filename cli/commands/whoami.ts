import type { Command } from 'commander'
import { accessCommand } from '../admin/access.js'
import type { ClusterOptions } from '../input/arguments.js'
import { type Context, withCluster } from '../context.js'
import { writeJson, writeLine } from '../output/terminal.js'

export function whoamiCommand(context: Context): Command {
  return accessCommand('whoami', 'show as whom the cluster knows you, and your permissions')
    .addHelpText('after', '\nExamples:\n  holdfast whoami --certs certs/user-ann')
    .action(async (options: ClusterOptions) => {
      const { user, permissions } = await withCluster(context, options, (db) => db.auth.whoAmI())
      const said =
        user === '-' ? 'nobody: this node lets anybody do anything' : `${user}: ${permissions.join(' ') || 'no permissions'}`
      await (options.json ? writeJson(context.terminal, { user, permissions }) : writeLine(context.terminal, said))
    })
}
