import { buffer, text } from 'node:stream/consumers'
import { Command, Option } from 'commander'
import { randomText } from '../../src/common/security/passwords.js'
import { accessCommand, type ChangeOptions, change, changeCommand, existed } from '../admin/access.js'
import { type ClusterOptions, commaList } from '../input/arguments.js'
import { type Context, withCluster } from '../context.js'
import { table } from '../output/tables.js'
import { inputOf, writeJson } from '../output/terminal.js'

interface PutOptions extends ChangeOptions {
  readonly role?: string[] | false
  readonly secret?: 'new' | 'stdin' | 'none'
}

export function userCommand(context: Context): Command {
  const { terminal } = context
  const list = accessCommand('list', 'show all users').action(async (options: ClusterOptions) => {
    const { users } = await withCluster(context, options, (db) => db.auth.list())
    const rows = users.map(({ name, roles, hasPassword }) => [name, roles.join(',') || '-', hasPassword ? 'yes' : 'no'])
    await (options.json ? writeJson(terminal, users) : terminal.write(table(['USER', 'ROLES', 'SECRET'], rows)))
  })
  const remove = accessCommand('delete', 'end all access of a user')
    .argument('<name>')
    .action((name: string, options: ChangeOptions) =>
      change(context, options, { said: `user ${name} is deleted` }, (access) =>
        access.deleteUser(name).then(existed(`user ${name}`)),
      ),
    )
  const dump = accessCommand('dump', 'print all users and roles, with the hashes of secrets').action(
    async (options: ClusterOptions) => terminal.write(await withCluster(context, options, (db) => db.auth.dump())),
  )
  const load = changeCommand('load', 'replace all users and roles by the dump on standard input').action(
    async (options: ChangeOptions) => {
      const bytes = await buffer(inputOf(terminal))
      await change(context, options, { said: 'users and roles are those of the dump' }, (access) => access.load(bytes))
    },
  )
  const user = new Command('user').description('show and change the users of a cluster with TLS')
  for (const each of [list, putCommand(context), remove, dump, load]) user.addCommand(each)
  return user.addHelpText(
    'after',
    `
A user is known by a certificate with its name ("holdfast cert --user"), or by its secret. Changes are in
force everywhere when the command ends.

Examples:
  holdfast user put shop --role carts
  holdfast user put ann --role carts,monitoring --secret new
  holdfast user delete ann`,
  )
}

function putCommand(context: Context): Command {
  return changeCommand('put', 'create or change a user; what is not given stays')
    .argument('<name>')
    .option('--role <name,…>', 'all its roles', commaList)
    .option('--no-role', 'take all its roles away')
    .addOption(
      new Option('--secret <how>', 'draw and print one, read one from standard input, or remove it').choices([
        'new',
        'stdin',
        'none',
      ]),
    )
    .action(async (name: string, options: PutOptions) => {
      const drawn = options.secret === 'new' ? randomText() : undefined
      const read =
        options.secret === 'stdin' ? (await text(inputOf(context.terminal))).replace(/\r?\n$/, '') : undefined
      const settings = {
        roles: options.role === false ? [] : options.role,
        password: options.secret === 'none' ? null : (drawn ?? read),
      }
      await change(context, options, { said: `user ${name} is stored`, secret: drawn }, (access) =>
        access.putUser(name, settings),
      )
    })
}
