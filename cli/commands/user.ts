import { type Command, Option } from 'commander'
import { randomText } from '../../src/common/security/passwords.js'
import { changeAuth, deleteUserOrRole } from '../admin/auth.js'
import { clusterCommand, commandGroup } from '../command.js'
import { type Context, withCluster } from '../context.js'
import { type ClusterOptions, commaList } from '../input/arguments.js'
import { readSecret } from '../input/secret.js'
import { table } from '../output/tables.js'
import { writeResult } from '../output/terminal.js'

interface PutFlags extends ClusterOptions {
  readonly role?: string[] | false
  readonly password?: 'generate' | 'stdin' | 'none'
}

export function userCommand(context: Context): Command {
  const list = clusterCommand('list', { summary: 'list all users', examples: ['holdfast user list'] }).action(
    async (options: ClusterOptions) => {
      const { users } = await withCluster(context, options, (db) => db.auth.list())
      const rows = users.map(({ name, roles, hasPassword }) => [
        name,
        roles.join(',') || '-',
        hasPassword ? 'yes' : 'no',
      ])
      await writeResult(context.terminal, options, users, table(['USER', 'ROLES', 'PASSWORD'], rows))
    },
  )

  const remove = clusterCommand('delete', {
    summary: 'delete a user, which revokes all of their access',
    examples: ['holdfast user delete ann'],
  })
    .argument('<name>', 'the user')
    .action((name: string, options: ClusterOptions) => deleteUserOrRole(context, options, 'user', name))

  const spec = {
    details: `
A user authenticates with a certificate ("holdfast cert create --user") or with a password. A change
is in force on all nodes when the command returns.`,
  }
  return commandGroup('user', spec, [list, putCommand(context), grantCommand(context), remove])
}

function grantCommand(context: Context): Command {
  return clusterCommand('grant', {
    summary: 'add permissions to a user, who is created if needed',
    details: `
The permissions go into the role that has the user's name, which no other user may have. To remove
one, use "holdfast role put", whose help also lists all permissions.`,
    examples: [`holdfast user grant shop host:shop 'read:["shop",*]' 'write:["shop",*]'`],
  })
    .argument('<name>', 'the user')
    .argument('<permissions...>', 'the permissions to add')
    .action((name: string, permissions: string[], options: ClusterOptions) =>
      changeAuth(context, options, { message: `saved user ${name}` }, (auth) => auth.grant(name, permissions)),
    )
}

function putCommand(context: Context): Command {
  return clusterCommand('put', {
    summary: 'create or update a user; settings that are not given stay unchanged',
    examples: [
      'holdfast user put shop --role carts',
      'holdfast user put ann --role carts,monitoring --password generate',
    ],
  })
    .argument('<name>', 'the user')
    .option('--role <name,…>', "replace the user's roles with these", commaList)
    .option('--no-role', "remove all of the user's roles")
    .addOption(
      new Option(
        '--password <source>',
        'generate and print a password, read one from standard input, or remove it',
      ).choices(['generate', 'stdin', 'none']),
    )
    .action(async (name: string, flags: PutFlags) => {
      const generated = flags.password === 'generate' ? randomText() : undefined
      const fromInput = flags.password === 'stdin' ? await readSecret(context.terminal, 'the password') : undefined
      const roles = flags.role === false ? [] : flags.role
      const password = flags.password === 'none' ? null : (generated ?? fromInput)
      await changeAuth(context, flags, { message: `saved user ${name}`, password: generated }, (auth) =>
        auth.putUser(name, { roles, password }),
      )
    })
}
