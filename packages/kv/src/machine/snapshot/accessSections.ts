/** The snapshot sections for users, roles and the owners of sessions. */
import { type Role, roleField, type User, userField } from "@quorate/protocol";
import { charge } from "../access/accounts.ts";
import type { StateSection } from "./format.ts";

export const rolesSection: StateSection = {
  tag: 30,
  name: "roles",
  *write(view, out) {
    for (const role of view.access.roles.values()) yield roleField.write(out, role);
  },
  restore(state) {
    const roles = new Map<string, Role>();
    state.access = { ...state.access, roles };
    return {
      item(input) {
        const role = roleField.read(input, "role");
        roles.set(role.name, role);
      },
      end: () => {},
    };
  },
};

export const usersSection: StateSection = {
  tag: 31,
  name: "users",
  *write(view, out) {
    for (const user of view.access.users.values()) yield userField.write(out, user);
  },
  restore(state) {
    const users = new Map<string, User>();
    state.access = { ...state.access, users };
    return {
      item(input) {
        const user = userField.read(input, "user");
        users.set(user.name, user);
      },
      end: () => {},
    };
  },
};

export const ownersSection: StateSection = {
  tag: 32,
  name: "session owners",
  *write(view, out) {
    for (const [id, { owner }] of view.sessions.entries()) {
      if (owner === 0) continue;
      out.varint(id);
      out.varint(owner);
      yield;
    }
  },
  restore(state) {
    return {
      item(input) {
        const session = state.sessions.get(input.varint("session"));
        if (session === undefined) input.fail("an owner refers to an unknown session");
        else {
          session.owner = input.varint("owner");
          charge(state, "sessions", session.owner, 1);
        }
      },
      end: () => {},
    };
  },
};

/** One item per user: id, bytes. See `chargeKeys`. */
export const keyAccountsSection: StateSection = {
  tag: 33,
  name: "key accounts",
  *write(view, out) {
    for (const [user, bytes] of view.accounts.keyBytes) {
      out.varint(user);
      yield out.varint(bytes);
    }
  },
  restore: (state) => ({
    item: (input) => charge(state, "keyBytes", input.varint("user"), input.varint("bytes")),
    end: () => {},
  }),
};
