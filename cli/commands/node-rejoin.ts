import { Argument, Command, Option } from 'commander'
import { HoldfastError } from '../../src/common/base/errors.js'
import { address, integer, jsonOption } from '../input/arguments.js'
import type { Context } from '../context.js'
import { writeJson, writeLine } from '../output/terminal.js'

interface RejoinFlags {
  readonly data: string
  readonly node?: number
  readonly join?: string
  readonly certs?: string
  readonly json?: true
}

export function nodeCommand(context: Context): Command {
  return new Command('node')
    .description('let a node rejoin its cluster after its data was lost, damaged or rolled back')
    .addArgument(new Argument('<what>', 'the operation').choices(['rejoin']))
    .addOption(new Option('--data <folder>', 'data directory of the node').makeOptionMandatory())
    .addOption(
      new Option('--node <id>', 'id of the node, if its data directory does not contain it').argParser(
        integer({ min: 1, max: Number.MAX_SAFE_INTEGER }),
      ),
    )
    .addOption(new Option('--join <host:port>', 'with --node: the peer address of a running node').argParser(address))
    .addOption(new Option('--certs <folder>', 'as for `holdfast start`').env('HOLDFAST_CERTS'))
    .addOption(jsonOption())
    .addHelpText(
      'after',
      `
Use it if the disk of a node was lost, damaged, swapped, or restored from an older copy: the node
may then have forgotten votes and acknowledged writes, and the other nodes refuse it. The node must
not be running. The command moves its old data aside, within the data directory. Then start the node
as before: it gets new replicas from the other nodes. Nothing is deleted: once the cluster is
healthy, you can remove the directories aside-<n>. New replicas need a majority of the old ones: if that is lost
for good, see "holdfast recover --help", and do not use this command on a node that has survived.

Examples:
  holdfast node rejoin --data /var/lib/holdfast
  holdfast node rejoin --data /var/lib/holdfast --node 2 --join 10.0.0.1:7500`,
    )
    .action(async (_what: string, flags: RejoinFlags) => {
      const { rejoinNode } = await import('../../src/server/index.js')
      const { node, cluster, aside } = await rejoinNode({
        dataDirectory: flags.data,
        certs: flags.certs,
        ...fromOf(flags),
      })
      if (flags.json) return writeJson(context.terminal, { node, cluster, aside })
      const held = aside === null ? 'it had no data' : `its old data was moved to ${aside} in the data directory`
      await writeLine(context.terminal, `node ${node} of cluster ${cluster} can be started again; ${held}`)
    })
}

function fromOf({ node, join }: RejoinFlags) {
  if (node !== undefined && join !== undefined) return { from: { node, join } }
  if (node === undefined && join === undefined) return {}
  throw new HoldfastError('INVALID_ARGUMENT', '--node and --join must be given together')
}
