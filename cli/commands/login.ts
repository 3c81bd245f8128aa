import type { Command } from 'commander'
import { accessCommand } from '../admin/access.js'
import type { ClusterOptions } from '../input/arguments.js'
import { type Context, withCluster } from '../context.js'
import { writeJson, writeLine } from '../output/terminal.js'

export function loginCommand(context: Context): Command {
  return accessCommand('login', 'trade a secret or a certificate for a token that lasts 15 minutes')
    .option('--app <name>', 'valid only at the HTTP fronts and hosts of this app')
    .addHelpText(
      'after',
      `
Pass it as HOLDFAST_TOKEN, or over gRPC and HTTP as "Authorization: Bearer TOKEN".

Examples:
  holdfast login --certs certs/user-ann
  HOLDFAST_USER=ann HOLDFAST_PASSWORD=$(cat secret) holdfast login --certs certs/client`,
    )
    .action(async (options: ClusterOptions & { app?: string }) => {
      const login = await withCluster(context, options, (db) => db.auth.login({ app: options.app }))
      await (options.json ? writeJson(context.terminal, login) : writeLine(context.terminal, login.token))
    })
}
