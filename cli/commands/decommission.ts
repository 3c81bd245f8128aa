import type { Command } from 'commander'
import { pluralize, formatMebibytes } from '../../src/common/base/placement.js'
import type { Context } from '../context.js'
import { evacuationCommand } from '../admin/evacuation.js'

export function decommissionCommand(context: Context): Command {
  return evacuationCommand(context, {
    name: 'decommission',
    intent: 'decommissioning',
    remainder: ({ membership, replicas, bytes }) => {
      if (membership === 'decommissioned') return null
      return replicas === 0
        ? 'no voter is left, finishing'
        : `${pluralize(replicas, 'replica')} with ${formatMebibytes(bytes)} to go`
    },
    success: 'has left the cluster, and can be switched off',
  })
    .description('move all replicas off a node, so that it can be switched off for good')
    .addHelpText(
      'after',
      `
The node may be down. If a replica has no other place, this is refused with the reason: add a node
first. Under load, moves are slow on purpose: see holdfast placement --help.

Examples:
  holdfast decommission 1
  holdfast decommission 1 --cancel`,
    )
}
