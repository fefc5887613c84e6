import { z } from "zod";
import { NODE_NAME, NODE_NAME_WORDS, parseAddress } from "../../wire/address.js";

export const name = z.string().regex(NODE_NAME, NODE_NAME_WORDS);
export const address = z.string().refine((text) => parseAddress(text) !== null, "host:port, port 0 to 65535");
