import {
  type Entity,
  type EntityContext,
  entity,
  type LiveOptions,
  type PresenceOptions,
  RejectedError,
  type Schema,
  type View,
} from '../../../../src/app/index.js'
import type { Input, Output } from '../misbehaviours.js'
import type { Client } from '../place.js'

const events = {
  saved(state: Output, { tags }: Output): unknown {
    Object.assign(state, { tags })
    return undefined
  },
}
export type ProfileContext = EntityContext<Output, typeof events>

export interface ProfileLiveState {
  output: Output | null
}

interface Parts {
  readonly save?: (ctx: ProfileContext, input: Input) => unknown
  readonly schema?: Schema
  readonly reducer?: (state: Output, input: Input) => unknown
  readonly view?: (state: Output, user: string) => unknown
  readonly timer?: (ctx: ProfileContext) => void
  readonly onRejected?: (ctx: ProfileContext, input: Input) => void
  readonly presence?: PresenceOptions<Output, typeof events>
  readonly live?: LiveOptions<Output, typeof events, ProfileLiveState, Input, Record<string, View<ProfileLiveState>>>
  readonly initialState?: (user: string) => Output
  readonly migration?: (old: Output) => Output
}

/** Defines an entity that stores a user's tags. Each place replaces the part that it is about. */
export function defineProfile(parts: Parts = {}): Entity<Output, typeof events> {
  const { save = (ctx, input) => ctx.emit('saved', input), schema, migration, onRejected } = parts
  return entity(
    'profile',
    {
      // All users share one shard, and with it their commits.
      shards: 1,
      initialState: parts.initialState ?? ((): Output => ({ tags: [] })),
      events: { saved: (parts.reducer ?? events.saved) as typeof events.saved },
      ...(migration && { version: 2, migrations: { 1: migration } }),
    },
    {
      ...(schema && { schemas: { save: [schema as Schema<Input>] } }),
      commands: {
        save,
        create() {},
        set: (ctx, output: Output) => ctx.emit('saved', output),
        refuse() {
          throw new RejectedError('NO')
        },
      },
      timers: { due: parts.timer ?? (() => {}) },
      views: { tags: (state) => state.tags, custom: (state, user: string) => parts.view?.(state as Output, user) },
      ...(parts.presence && { presence: parts.presence }),
      ...(parts.live && { live: parts.live }),
      ...(onRejected && { onRejected: (ctx, { args }) => onRejected(ctx, args[0] as Input) }),
    },
  )
}

export const profileOf = ({ app }: Pick<Client, 'app'>, user: string) => app.entity('profile', user)

export function readProfile(client: Client, user: string): Promise<string[]> {
  return profileOf(client, user).query('tags') as Promise<string[]>
}
