// A user's id is "ann-4f…@acme", and that of an auction "9c…@acme". Pages import this file, so it has no server code.

export const tenantOf = (id: string) => id.slice(id.lastIndexOf('@') + 1)
export const nameOf = (user: string) => user.slice(0, user.indexOf('-'))
export const pathOf = (auction: string) => `/auctions/${encodeURIComponent(auction)}`
