// A Java node for the tests; see foreign.rs. Arguments: the name before the '@', and the cookie.

import com.ericsson.otp.erlang.*;
import java.io.IOException;
import java.net.InetAddress;
import java.net.ServerSocket;

public class JavaNode {
    public static void main(String[] arguments) throws Exception {
        OtpNode node = new OtpNode(arguments[0] + "@127.0.0.1", arguments[1], new Loopback());
        node.registerStatusHandler(new OtpNodeStatus() {
            public void remoteStatus(String peer, boolean up, Object reason) {
                System.err.println(up ? "accepted " + peer : "closed: " + reason);
            }
        });
        OtpMbox server = node.createMbox("server");
        System.err.println("ready");
        while (true) {
            try {
                if (!(server.receive() instanceof OtpErlangTuple call)) continue;
                OtpErlangTuple from = (OtpErlangTuple) call.elementAt(1);
                OtpErlangObject reply = switch (call.elementAt(2).toString()) {
                    case "pid" -> server.self();
                    case "ref" -> node.createRef();
                    default -> new OtpErlangAtom("yes");
                };
                OtpErlangObject[] tagged = {from.elementAt(1), reply};
                server.send((OtpErlangPid) from.elementAt(0), new OtpErlangTuple(tagged));
            } catch (OtpErlangExit exit) {
                System.err.println("exit: " + exit.reason());
            }
        }
    }

    /** By default, Jinterface listens on all addresses. */
    static class Loopback extends OtpSocketTransportFactory {
        public OtpServerTransport createServerTransport(int port) throws IOException {
            ServerSocket socket = new ServerSocket(port, 16, InetAddress.getByName("127.0.0.1"));
            return new OtpServerTransport() {
                public int getLocalPort() { return socket.getLocalPort(); }
                public OtpTransport accept() throws IOException { return new OtpSocketTransport(socket.accept()); }
                public void close() throws IOException { socket.close(); }
            };
        }
    }
}
