import { NO_VERSION } from '../../src/common/base/ids.js'

/** The `previous` link of a range's first change log record. */
export const previous = { version: NO_VERSION, digest: 0 }
