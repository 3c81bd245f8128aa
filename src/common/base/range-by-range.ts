/** Layers may come from another copy of the SDK, so the symbol is registered. */
export const IS_RANGE_BY_RANGE = Symbol.for('holdfast.isRangeByRange')

/**
 * Add this to the options of a `getMany`, scan or count of our own layers that needs each key to be current, but not all
 * keys to be from one moment. It then reads each range once, and only when it gets there.
 */
export const RANGE_BY_RANGE: Record<never, never> = { [IS_RANGE_BY_RANGE]: true }
