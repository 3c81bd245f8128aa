import { join } from 'node:path'
import { LosingDisk, noLosingDisks } from '../faults/losing-disk.js'
import { lastErrors } from './last-errors.js'
import { choose, named, processesOf } from './targets.js'
import type { Nemesis } from './types.js'

const MEBIBYTES = 384

const disks = new Map<string, LosingDisk>()

/**
 * Like a failing disk, or a thin volume whose backing store is full: the error is reported once, and afterwards
 * everything seems to work.
 */
export const fsyncLost: Nemesis = {
  name: 'eio-lost',
  about:
    'an fsync of one node fails and its data is lost, later ones succeed, reads come from the cache: the node must end',
  family: 'processes',
  disk: 'losing',
  whyNot: () => noLosingDisks(),
  prepare: async ({ directory, nodes, scope }) => {
    for (const node of nodes) {
      const disk = await LosingDisk.make({ directory, name: `losing-${node.number}`, mebibytes: MEBIBYTES })
      node.dataFolder = join(disk.mountPoint, 'data')
      disks.set(node.dataFolder, disk)
      const { dataFolder } = node
      scope.defer(disk.mountPoint, () => {
        disks.delete(dataFolder)
        return disk.remove()
      })
    }
  },
  strike: async (context) => {
    const numbers = (await choose(context, 'one'))!
    const [node] = processesOf(context, numbers)
    const disk = node === undefined ? undefined : disks.get(node.directory)
    if (node === undefined || disk === undefined || !node.isUp) return null
    node.signal('SIGSTOP')
    const undo = await disk.lose(join(node.directory, 'wal')).finally(() => node.isUp && node.signal('SIGCONT'))
    return {
      what: `log writes of ${named(numbers)} are lost`,
      mayEnd: { nodes: [node], saying: lastErrors.lost },
      heal: async () => {
        await undo()
        if (node.isUp) return
        // The next start either reads the lost data from the cache, or finds that it is gone.
        if (context.random() < 0.5) await disk.forget()
        node.start()
      },
    }
  },
}
