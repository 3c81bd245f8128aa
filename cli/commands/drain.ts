import type { Command } from 'commander'
import { pluralize } from '../../src/common/base/placement.js'
import type { Context } from '../context.js'
import { evacuationCommand } from '../admin/evacuation.js'

export function drainCommand(context: Context): Command {
  return evacuationCommand(context, {
    name: 'drain',
    intent: 'draining',
    remainder: ({ leaders }) => (leaders === 0 ? null : `${pluralize(leaders, 'lead')} to go`),
    success: 'leads no range',
  })
    .description('move all leads off a node, which keeps its replicas')
    .addHelpText(
      'after',
      `
This lasts until --cancel, also over restarts. A node that is stopped hands its leads on by itself.

Examples:
  holdfast drain 2
  holdfast drain 2 --cancel`,
    )
}
