import { Command, InvalidArgumentError, Option } from 'commander'
import { HoldfastError } from '../../src/common/base/errors.js'
import { pluralize, REPLICAS_MAX } from '../../src/common/base/placement.js'
import { addressList, integer, jsonOption } from '../input/arguments.js'
import { locationArgument, sizeText } from '../admin/backups.js'
import type { Context } from '../context.js'
import { writeJson, writeLine } from '../output/terminal.js'

const DEFAULT_PEER = '127.0.0.1:7500'
const TIME = /^\d{4}-\d\d-\d\dT\d\d:\d\d(:\d\d(\.\d{1,3})?)?(Z|[+-]\d\d:\d\d)$/

interface RestoreFlags {
  readonly data: string
  readonly peers?: readonly string[]
  readonly node?: number
  readonly name?: string
  readonly replicas?: number
  readonly at?: Date | number
  readonly json?: true
}

export function restoreCommand({ terminal }: Context): Command {
  return new Command('restore')
    .description('make the data directory of a node of a new cluster from a backup')
    .addArgument(locationArgument())
    .requiredOption('--data <folder>', 'the data directory: empty, or created')
    .addOption(
      new Option('--at <moment>', 'a time with its zone, or a version (default: the newest)').argParser(momentOf),
    )
    .addOption(
      new Option('--peers <host:port,…>', `peer addresses of all new nodes (default: one, ${DEFAULT_PEER})`).argParser(
        addressList,
      ),
    )
    .option('--node <n>', "this node's place in --peers, from 1", integer({ min: 1, max: 1_000 }))
    .option('--name <name>', 'name of the new cluster: the same on all its nodes, another for each restore')
    .option('--replicas <n>', 'of each range (default: 3, or fewer nodes)', integer({ min: 1, max: REPLICAS_MAX }))
    .addOption(jsonOption())
    .addHelpText(
      'after',
      `
Run it once for each node, with the same options but for --node and --data. Then start the nodes;
"init" is not needed. What was written is read back and compared with what the original held. If the
command fails, no node starts on the directory: repeat it. "holdfast backups" shows the moments that
are covered. Hosts of apps are refused until "holdfast resume".

Examples:
  holdfast restore /mnt/backups/shop --data restored && holdfast start --data restored
  holdfast restore s3://backups/shop --at 2027-01-31T12:00:00Z --data /var/lib/holdfast \\
    --name second --peers 10.0.0.1:7500,10.0.0.2:7500,10.0.0.3:7500 --node 1`,
    )
    .action(async (location: string, { data, peers = [DEFAULT_PEER], json, ...flags }: RestoreFlags) => {
      if (peers.length > 1 && (flags.name === undefined || flags.node === undefined))
        throw new HoldfastError('INVALID_ARGUMENT', 'with several --peers, expected --name and --node')
      const { restoreNode } = await import('../../src/server/index.js')
      const restored = await restoreNode({ ...flags, location, dataDirectory: data, peers })
      if (json) return writeJson(terminal, restored)
      const { node, cluster, from, version, atMs, rows, bytes } = restored
      const lines = [
        `restored and verified ${pluralize(rows, 'row')}, ${sizeText(bytes)}, as of ${new Date(atMs).toISOString()}`,
        `node ${node} of cluster ${cluster}, a copy of cluster ${from}`,
        ...(peers.length > 1
          ? [`Restore the other nodes with --at ${version}. If one shows another cluster id, it can't join this one.`]
          : []),
        `Start it with --data ${data} and the peer address ${peers[node - 1]}. Apps wait for \`holdfast resume\`.`,
      ]
      await writeLine(terminal, lines.join('\n'))
    })
}

function momentOf(text: string): Date | number {
  if (/^\d{14,16}$/.test(text) && Number.isSafeInteger(Number(text))) return Number(text)
  // Date takes February 30th for a day in March.
  const isDay = new Date(text.slice(0, 10)).toJSON()?.startsWith(text.slice(0, 10))
  if (TIME.test(text) && isDay && Date.parse(text) >= 0) return new Date(text)
  throw new InvalidArgumentError('Expected a time such as 2027-01-31T12:00:00Z, or a version.')
}
