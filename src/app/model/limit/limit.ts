/**
 * Defines `limit`, and converts the `limit` option of tasks and workflows to the form that runs store. limiter.ts
 * enforces limits.
 */
import {
  expectNoExtraArguments,
  expectOptions,
  invalidArgument,
  ONE_ID,
  ONE_OPTIONS_OBJECT,
} from '../../../common/base/arguments.js'
import { COPY_VERSION, hasBrand } from '../../../common/base/brand.js'
import { durationMs } from '../../../common/base/duration.js'
import { HoldfastError } from '../../../common/base/errors.js'
import { expectId, expectName, LIMIT_BRAND } from '../entity/definition.js'
import { HOLDERS_MAX, type LimitSettings, type LimitSpec } from './protocol.js'
import type { Limit, LimitOptions } from './types.js'

const LIMITS_PER_STEP_MAX = 4

/** The internal form of a `Limit`. */
interface LimitDefinition extends Limit {
  readonly spec: LimitSpec
}

/**
 * Defines a limit on concurrency, rate or both, which holds across all hosts of an app. Pass it as the `limit` option of
 * tasks, steps or workflows. Work that exceeds it waits durably, without using a worker or an attempt, and continues by
 * priority, then round-robin by fairness key, then in order of arrival.
 *
 * @example
 * ```ts
 * const provider = limit('provider', { rate: { count: 100, per: '1s' } })
 * const perTenant = limit('per-tenant', { concurrency: 2, perKey: true })
 * const lookUp = task('look-up', { limit: [provider, perTenant] }, (ctx, item: string) => catalog.priceOf(item))
 * ```
 * @throws HoldfastError `INVALID_ARGUMENT` if the name or an option is invalid.
 */
export function limit(name: string, options: LimitOptions): Limit
export function limit(name: string, options: LimitOptions, ...extra: unknown[]): Limit {
  expectNoExtraArguments('limit', extra, ONE_OPTIONS_OBJECT)
  expectName('the name of the limit', name)
  expectOptions(options, {
    concurrency: 'a positive integer or undefined',
    rate: 'an object or undefined',
    perKey: 'true or false or undefined',
  })
  return limitOf({ name, settings: settingsOf(options), ...(options.perKey && { key: true }) })
}

function settingsOf(options: LimitOptions): LimitSettings {
  const { concurrency, rate } = options
  if (concurrency === undefined && rate === undefined)
    throw invalidArgument('the options of the limit', options, 'concurrency, rate or both')
  if (concurrency !== undefined && concurrency > HOLDERS_MAX)
    throw invalidArgument('concurrency', concurrency, `at most ${HOLDERS_MAX}`)
  if (rate !== undefined) expectOptions(rate, { count: 'a positive integer', per: 'a duration' })
  return {
    ...(concurrency !== undefined && { concurrency }),
    ...(rate !== undefined && { rate: { count: rate.count, perMs: durationMs('rate.per', rate.per, { minMs: 1 }) } }),
  }
}

function limitOf(spec: LimitSpec): LimitDefinition {
  const key = (id: string, ...extra: unknown[]) => {
    expectNoExtraArguments('key', extra, ONE_ID)
    if (spec.key === undefined)
      throw new HoldfastError('INVALID_ARGUMENT', `the limit ${spec.name} has no keys; define it with perKey: true`)
    expectId(`the key of the limit ${spec.name}`, id)
    return limitOf({ ...spec, key: id })
  }
  return Object.assign({ name: spec.name, spec, key }, { [LIMIT_BRAND]: COPY_VERSION })
}

export function isLimit(value: unknown): value is LimitDefinition {
  return hasBrand(value, LIMIT_BRAND)
}

/**
 * Validates the value of a `limit` option, and returns its stored form, or undefined if it names no limit. The limits
 * in `inherited` apply as well, unless the option names them too.
 *
 * @throws HoldfastError `INVALID_ARGUMENT`.
 */
export function limitSpecsOf(option: unknown, inherited: readonly LimitSpec[] = []): readonly LimitSpec[] | undefined {
  const given = (option === undefined ? [] : [option].flat()).map((each) => {
    if (isLimit(each)) return each.spec
    throw invalidArgument('limit', each, 'the result of limit(), or an array of such results')
  })
  const specs = [...inherited.filter(({ name }) => given.every((each) => each.name !== name)), ...given]
  if (specs.length > LIMITS_PER_STEP_MAX)
    throw invalidArgument('the number of limits', specs.length, `at most ${LIMITS_PER_STEP_MAX}`)
  return specs.length === 0 ? undefined : specs
}
