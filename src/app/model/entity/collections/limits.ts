/** The fixed limits of collections. Together they keep a handler's commit within what the store takes in one write. */

const KiB = 1024

export const COLLECTIONS_MAX = 16
export const ROW_BYTES_MAX = 64 * KiB
export const ROW_KEY_BYTES_MAX = 2 * KiB
/** How many rows one handler may list in `reads`, and separately write. */
export const HANDLER_ROWS_MAX = 2_000
export const LISTED_BYTES_MAX = 4 * KiB * KiB
export const WRITTEN_BYTES_MAX = 512 * KiB
