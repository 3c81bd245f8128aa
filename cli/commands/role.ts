import type { Command } from 'commander'
import { changeAuth, deleteUserOrRole } from '../admin/auth.js'
import { clusterCommand, commandGroup } from '../command.js'
import { type Context, withCluster } from '../context.js'
import type { ClusterOptions } from '../input/arguments.js'
import { printable } from '../output/printable.js'
import { table } from '../output/tables.js'
import { writeResult } from '../output/terminal.js'

const PERMISSIONS = `
Permissions:
  read:KEYS, write:KEYS  KEYS is *, a prefix (cart/*), one key, a tuple prefix (["user",*]),
                         or a prefix of key groups ([["game",*]])
  call:APP/TYPE          call entity commands, and start, signal and update runs; TYPE may be *
  view:APP/TYPE          query entity views, and read the results of runs
  inspect:APP/TYPE       read whole states, events, lists and histories
  repair:APP/TYPE        inspect, plus resume, retry, terminate, override and skip
  host:APP               run the app, which includes all of the above for it
  deploy:APP             inspect, plus deploy, roll back, stop and set variables; APP may be *
  runner:APP             inspect, plus be a runner of the app; APP may be *
  monitor                read the status, placement and /metrics
  operate                monitor, plus split, transfer leadership, drain, decommission and configure
  backup                 monitor, plus read everything, including password hashes
  admin                  everything`

export function roleCommand(context: Context): Command {
  const list = clusterCommand('list', { summary: 'list all roles', examples: ['holdfast role list'] }).action(
    async (options: ClusterOptions) => {
      const { roles } = await withCluster(context, options, (db) => db.auth.list())
      const rows = roles.map(({ name, permissions }) => [name, printable(permissions.join(' '))])
      await writeResult(context.terminal, options, roles, table(['ROLE', 'PERMISSIONS'], rows))
    },
  )

  const put = clusterCommand('put', {
    summary: 'create a role, or replace its permissions',
    details: PERMISSIONS,
    examples: [
      "holdfast role put carts 'read:cart/*' 'write:cart/*'",
      'holdfast role put players call:game/table view:game/table',
      'holdfast role put monitoring monitor',
    ],
  })
    .argument('<name>', 'the role')
    .argument('<permissions...>', 'all of its permissions')
    .action((name: string, permissions: string[], options: ClusterOptions) =>
      changeAuth(context, options, { message: `saved role ${name}` }, (auth) => auth.putRole(name, permissions)),
    )

  const remove = clusterCommand('delete', {
    summary: 'delete a role that no user has',
    examples: ['holdfast role delete carts'],
  })
    .argument('<name>', 'the role')
    .action((name: string, options: ClusterOptions) => deleteUserOrRole(context, options, 'role', name))

  return commandGroup('role', {}, [list, put, remove])
}
