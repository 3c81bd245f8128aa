import { Command } from 'commander'
import { accessCommand, type ChangeOptions, change, changeCommand, existed } from '../admin/access.js'
import type { ClusterOptions } from '../input/arguments.js'
import { type Context, withCluster } from '../context.js'
import { printable, table } from '../output/tables.js'
import { writeJson } from '../output/terminal.js'

const RIGHTS = `
Rights:
  read:KEYS, write:KEYS   KEYS: *, cart/*, one-key, ["user",*], or groups as in [["game",*]]
  call:APP/KIND           commands of entities; starting runs and posting to them. KIND may be *
  view:APP/KIND           views of entities; results of runs
  inspect:APP/KIND        whole states, events, lists and logs
  repair:APP/KIND         inspect; unpark, retry, cancel, amend, skip
  host:APP                run the app, and all of the above over it
  monitor                 status, placement, /metrics
  operate                 monitor; split, transfer, drain, decommission, settings
  backup                  monitor; read everything, also the hashes of secrets
  admin                   everything

Examples:
  holdfast role put carts 'read:cart/*' 'write:cart/*'
  holdfast role put players call:game/table view:game/table
  holdfast role put monitoring monitor`

export function roleCommand(context: Context): Command {
  const { terminal } = context
  const list = accessCommand('list', 'show all roles').action(async (options: ClusterOptions) => {
    const { roles } = await withCluster(context, options, (db) => db.auth.list())
    const rows = roles.map(({ name, permissions }) => [name, printable(permissions.join(' '))])
    await (options.json ? writeJson(terminal, roles) : terminal.write(table(['ROLE', 'RIGHTS'], rows)))
  })
  const put = changeCommand('put', 'create a role, or replace its rights')
    .arguments('<name> <rights...>')
    .action((name: string, rights: string[], options: ChangeOptions) =>
      change(context, options, { said: `role ${name} is stored` }, (access) => access.putRole(name, rights)),
    )
  const remove = accessCommand('delete', 'delete a role that no user has')
    .argument('<name>')
    .action((name: string, options: ChangeOptions) =>
      change(context, options, { said: `role ${name} is deleted` }, (access) =>
        access.deleteRole(name).then(existed(`role ${name}`)),
      ),
    )
  const role = new Command('role').description('show and change roles: what their users may do')
  return role.addCommand(list).addCommand(put).addCommand(remove).addHelpText('afterAll', RIGHTS)
}
