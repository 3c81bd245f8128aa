import { buffer } from 'node:stream/consumers'
import type { Command } from 'commander'
import { changeAuth } from '../admin/auth.js'
import { clusterCommand, commandGroup } from '../command.js'
import { type Context, withCluster } from '../context.js'
import type { ClusterOptions } from '../input/arguments.js'
import { inputOf, writeResult } from '../output/terminal.js'

export function authCommand(context: Context): Command {
  const { terminal } = context
  const login = clusterCommand('login', {
    summary: 'exchange a password or certificate for a token that is valid for 15 minutes',
    details: 'Pass the token as HOLDFAST_TOKEN, or over gRPC and HTTP as "Authorization: Bearer TOKEN".',
    examples: [
      'holdfast auth login --certs certs/user-ann',
      'HOLDFAST_USER=ann HOLDFAST_PASSWORD=$(cat password) holdfast auth login --certs certs/client',
    ],
  })
    .option('--app <name>', "make the token valid only at this app's hosts and HTTP gateways")
    .action(async (options: ClusterOptions & { app?: string }) => {
      const result = await withCluster(context, options, (db) => db.auth.login({ app: options.app }))
      await writeResult(terminal, options, result, result.token)
    })

  const whoami = clusterCommand('whoami', {
    summary: 'show your user name and permissions',
    examples: ['holdfast auth whoami --certs certs/user-ann'],
  }).action(async (options: ClusterOptions) => {
    const { user, permissions } = await withCluster(context, options, (db) => db.auth.whoAmI())
    const text =
      user === '-'
        ? 'anonymous: this node does not check permissions'
        : `${user}: ${permissions.join(' ') || 'no permissions'}`
    await writeResult(terminal, options, { user, permissions }, text)
  })

  const exportAll = clusterCommand('export', {
    summary: 'print all users and roles, including password hashes',
    examples: ['holdfast auth export > auth.json'],
    json: false,
  }).action(async (options: ClusterOptions) =>
    terminal.write(await withCluster(context, options, (db) => db.auth.dump())),
  )

  const importAll = clusterCommand('import', {
    summary: 'replace all users and roles with an export read from standard input',
    details: `
It also replaces the key that signs tokens, which revokes them all, even if no user changes.`,
    examples: ['holdfast auth import < auth.json'],
  }).action(async (options: ClusterOptions) => {
    const bytes = await buffer(inputOf(terminal))
    await changeAuth(context, options, { message: 'replaced all users and roles, and revoked all tokens' }, (auth) =>
      auth.load(bytes),
    )
  })

  return commandGroup('auth', {}, [login, whoami, exportAll, importAll])
}
