// This file imports nothing from Holdfast, so the compiler has to choose the entry points by itself.
import { client } from './page.js'

export const lobby = client.entity('room', 'lobby')
export const all = () => lobby.query('all')
