/**
 * The span functions live in src/common/base because the state machine needs them too; they are re-exported here with the
 * range map.
 */
export { compareEnds, contains, difference, intersection, isBefore, isValid, mergeSpans, overlaps } from '../base/span.js'
