/**
 * Decides whose numbers a limiter has (decision 0090): those of the release that was active last. Within one release, or
 * without releases, the code of the limiter's host comes first, and then the newest request.
 *
 * Numbers carry the generation in which their release was active, and a limiter compares generations, and then times.
 * So nobody has to read which release is active, and the rule holds while old and new hosts overlap.
 */

import { HandlerContext } from '../entity/context.js'
import type { Deploy } from '../entity/deploy.js'
import type { EntityContext } from '../entity/types.js'
import type { DeclaredSettings, LimitSettings, LimitSpec } from './protocol.js'
import type { LimiterState, reducers } from './state.js'

type SettingsContext = EntityContext<LimiterState, typeof reducers>

/** Returns the deploy of the host on which this handler runs. */
export function deployOf(ctx: { readonly id: string }): Deploy | undefined {
  return HandlerContext.senderOf(ctx).definition.deploy
}

/** Returns the generation for a request that `host` sends. After a rollback, a release is active in a new generation. */
export function generationOf({ deploy }: LimitSpec, host: Deploy | undefined): number | undefined {
  return deploy?.release === host?.release ? host?.generation : deploy?.generation
}

/** Takes the settings in the host's code, unless a later deploy, which is replacing this host, has set others. */
export function adoptHostedSettings(ctx: SettingsContext, settings: LimitSettings): void {
  const generation = deployOf(ctx)?.generation
  if (generation !== undefined && generation < (ctx.state.generation ?? 0)) return
  ctx.emit('configured', { settings, declaredAt: ctx.nowMs, ...(generation && { generation }) })
}

/** Takes the settings from a request, if they are the latest. `isHosted` says that the host's code has the limit too. */
export function adoptRequestedSettings(ctx: SettingsContext, request: DeclaredSettings, isHosted: boolean): void {
  const { settings, declaredAt, generation = 0 } = request
  const isNewer = declaredAt > ctx.state.declaredAt
  const host = deployOf(ctx)
  // Generations mean nothing to a self-managed host. It would otherwise keep the numbers of the app's last deploy for ever.
  if (host === undefined) {
    if (isNewer && !isHosted) ctx.emit('configured', { settings, declaredAt })
    return
  }
  if (isHosted && generation <= host.generation) return
  const stored = ctx.state.generation ?? 0
  const isLatest = generation === stored ? isNewer : generation > stored
  if (isLatest) ctx.emit('configured', { settings, declaredAt, generation })
}
