import { z } from "zod";
import { parseAddress } from "../../wire/address.js";

/** What a node may be called: its name stands in paths, certificates and metrics. */
export const NODE_NAME = /^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$/;
export const NODE_NAME_WORDS = "letters, digits, dot, dash and underscore, at most 63";

export const name = z.string().regex(NODE_NAME, NODE_NAME_WORDS);
export const address = z.string().refine((text) => parseAddress(text) !== null, "host:port, port 0 to 65535");
