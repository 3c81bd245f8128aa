import { type App, type EntityContext, type EntityModel, entity } from '../../../../src/app/index.js'
import { PendingWork } from '../../../../src/app/model/entity/pending/pending-work.js'
import { readTail } from '../../../../src/app/runtime/base/log.js'
import type { Lease } from '../../../../src/app/runtime/caller/leases.js'
import { leasesOf } from '../../../../src/app/runtime/host/app.js'
import type { SimulatedCluster } from '../../../../src/testing/index.js'

const events = { logged: (state: { log: string[] }, line: string) => void state.log.push(line) }
type RoomContext = EntityContext<{ log: string[] }, typeof events>

interface RoomSettings extends Pick<EntityModel<unknown, unknown>, 'version' | 'expireAfter'> {
  readonly hasPresence?: boolean
  /** Says whether the handler that would log this line throws instead. */
  readonly fails?: (line: string) => boolean
}

/** Defines a room that logs `+ann` when Ann connects, and `-ann` when she disconnects. */
export function roomEntity({ hasPresence = true, fails = () => false, ...settings }: RoomSettings = {}) {
  const log = (ctx: RoomContext, line: string) => {
    ctx.emit('logged', line)
    if (fails(line)) throw new Error('a bug')
  }
  return entity(
    'room',
    {
      shards: 1,
      ...settings,
      initialState: () => ({ log: [] as string[] }),
      events,
    },
    {
      commands: {
        open() {},
        close: (ctx) => ctx.delete(),
        who: (ctx) => [...ctx.present],
        crash(ctx): void {
          ctx.emit('logged', 'half')
          throw new Error('a bug')
        },
      },
      views: { log: (state) => state.log },
      ...(hasPresence && {
        presence: {
          onConnect: (ctx: RoomContext, caller: string) => log(ctx, `+${caller}`),
          onDisconnect: (ctx: RoomContext, caller: string) => log(ctx, `-${caller}`),
        },
      }),
    },
  )
}

export const Room = roomEntity()

/** Takes a lease on a room, as a socket that watches it does. */
export function join(server: App, caller: string, { id = 'a', isResponsive = (): boolean => true } = {}): Lease {
  const onRefused = (error: Error) => {
    throw error
  }
  return leasesOf(server).acquire({ type: 'room', id }, { caller, isResponsive, onRefused })
}

/** Reads the room 'a' from the store, because a request would make a host load it. */
export async function storedRoom({ db }: SimulatedCluster) {
  const { tail } = await readTail(db, { shard: { app: 'test', type: 'room', number: 0 }, id: 'a' })
  const { present, wakeAt } = PendingWork.after(tail)
  return { present: [...present], wakeAt, exists: tail !== null && tail.snapshot.createdRevision !== null }
}
