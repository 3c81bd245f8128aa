import { join } from 'node:path'
import type { NodeProcess } from '../cluster/processes.js'
import { LoopDisk, whyNoLoopDisks } from '../faults/loop-disk.js'
import type { ClusterPlan } from './types.js'

const MEBIBYTES = 512

/** A separate disk for every node, shared by all nemeses that need one. */
export class NodeDisks {
  readonly #byDataFolder = new Map<string, LoopDisk>()

  whyUnsupported(): Promise<string | null> {
    return whyNoLoopDisks()
  }

  async prepare({ directory, nodes, scope }: ClusterPlan): Promise<void> {
    for (const node of nodes) {
      if (this.#byDataFolder.has(node.dataFolder)) continue
      const disk = await LoopDisk.create({ directory, name: `disk-${node.number}`, mebibytes: MEBIBYTES })
      const dataFolder = join(disk.mountPoint, 'data')
      scope.defer(disk.mountPoint, async () => {
        this.#byDataFolder.delete(dataFolder)
        await disk.remove()
      })
      this.#byDataFolder.set(dataFolder, disk)
      node.dataFolder = dataFolder
    }
  }

  of(node: NodeProcess): LoopDisk {
    const disk = this.#byDataFolder.get(node.directory)
    if (disk === undefined) throw new Error(`${node.directory} is not on a loop disk: call prepare() first`)
    return disk
  }
}

/** The instance used by all nemeses. */
export const nodeDisks = new NodeDisks()
