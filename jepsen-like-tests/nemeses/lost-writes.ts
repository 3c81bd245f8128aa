/**
 * `eio-lost` reproduces a failed writeback on Linux: one fsync fails, later ones succeed, and reads return data from
 * the page cache that never reached the disk. The node must exit at the first failure, and must not assume after its
 * restart that what it reads is durable. In half of the cases the page cache is dropped before the restart.
 */
import { join } from 'node:path'
import { LossyDisk, whyNoLossyDisks } from '../faults/lossy-disk.js'
import { expectedErrors } from './expected-errors.js'
import { chooseNodes, formatNodes, processesOf } from './targets.js'
import type { Nemesis } from './types.js'

const MEBIBYTES = 384

const disks = new Map<string, LossyDisk>()

/**
 * Like a failing disk, or a thin volume whose backing store is full: the error is reported once, and afterwards
 * everything seems to work.
 */
export const fsyncLost: Nemesis = {
  name: 'eio-lost',
  about:
    'an fsync of one node fails and its data is lost, later ones succeed, reads come from the cache: the node must exit',
  family: 'processes',
  disk: 'lossy',
  whyUnsupported: () => whyNoLossyDisks(),
  prepare: async ({ directory, nodes, scope }) => {
    for (const node of nodes) {
      const disk = await LossyDisk.create({ directory, name: `lossy-${node.number}`, mebibytes: MEBIBYTES })
      node.dataFolder = join(disk.mountPoint, 'data')
      disks.set(node.dataFolder, disk)
      const { dataFolder } = node
      scope.defer(disk.mountPoint, () => {
        disks.delete(dataFolder)
        return disk.remove()
      })
    }
  },
  inject: async (context) => {
    const numbers = (await chooseNodes(context, 'one'))!
    const [node] = processesOf(context, numbers)
    const disk = node === undefined ? undefined : disks.get(node.directory)
    if (node === undefined || disk === undefined || !node.isUp) return null
    node.signal('SIGSTOP')
    const undo = await disk.loseWrites(join(node.directory, 'wal')).finally(() => node.isUp && node.signal('SIGCONT'))
    return {
      description: `WAL writes of ${formatNodes(numbers)} are lost`,
      mayExit: { nodes: [node], pattern: expectedErrors.lost },
      heal: async () => {
        await undo()
        if (node.isUp) return
        // The next start either reads the lost data from the cache, or finds that it is gone.
        if (context.random() < 0.5) await disk.dropCache()
        node.start()
      },
    }
  },
}
