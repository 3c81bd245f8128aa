import type { StorageId } from '../../src/common/base/ids.js'
import { limits } from '../../src/common/base/limits.js'
import { silentLogger } from '../../src/common/base/ports.js'
import { realClock } from '../../src/server/node/real-ports.js'
import { openStateDb } from '../../src/store/storage/leveldb/open.js'
import { openStateStore } from '../../src/store/storage/state/state-store.js'

/** Opens a state store on LevelDB, without a node. */
export async function openState(path: string) {
  const { db } = await openStateDb(path, {
    directoryToken: 'bench',
    marker: 0,
    verifyAll: false,
    nextStorage: 100 as StorageId,
  })
  const store = openStateStore({
    db,
    limits,
    clock: realClock,
    onCorruption: ({ reason }) => console.error(reason),
    logger: silentLogger,
    fatal: (reason) => {
      throw new Error(reason)
    },
  })
  return { db, store }
}
