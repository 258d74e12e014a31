//! Resets a TCP connection in the middle of a segment. The first half is delivered, and then each end receives a RST
//! that appears to come from the other.

/// Lengths of headers without options, in bytes.
const IP_BYTES: usize = 20;
const TCP_BYTES: usize = 20;
/// The IP protocol number of TCP.
const TCP: u8 = 6;
const SYN: u8 = 2;
const RST: u8 = 4;
const ACK: u8 = 16;

/// The packets that replace a segment.
#[derive(Debug, PartialEq)]
pub struct ResetPackets {
    /// The first half of the segment.
    pub front: Vec<u8>,
    /// The RST that follows it.
    pub to_receiver: Vec<u8>,
    /// The RST for the sender.
    pub to_sender: Vec<u8>,
}

/// Breaks the connection of this packet. None unless it is a TCP segment with at least two bytes of data.
pub fn within(packet: &[u8]) -> Option<ResetPackets> {
    let (&first, &protocol) = (packet.first()?, packet.get(9)?);
    let ip_bytes = usize::from(first & 15) * 4;
    let whole = usize::from(u16::from_be_bytes(packet.get(2..4)?.try_into().ok()?));
    let packet = packet.get(..whole)?;
    let tcp = packet.get(ip_bytes..)?;
    let tcp_bytes = usize::from(*tcp.get(12)? >> 4) * 4;
    let is_fragment = packet[6] & 0x3f != 0 || packet[7] != 0;
    if first >> 4 != 4 || ip_bytes < IP_BYTES || protocol != TCP || is_fragment || tcp_bytes < TCP_BYTES {
        return None;
    }
    let data = tcp.len().checked_sub(tcp_bytes)?;
    let flags = tcp[13];
    if data < 2 || flags & (SYN | RST) != 0 || flags & ACK == 0 {
        return None;
    }
    let (source, destination) = (&packet[12..16], &packet[16..20]);
    let (from, to) = (&tcp[..2], &tcp[2..4]);
    let number = |at: usize| u32::from_be_bytes(tcp[at..at + 4].try_into().expect("four bytes"));
    let (sequence, acknowledged) = (number(4), number(8));
    let half = data / 2;
    let mut front = packet[..whole - (data - half)].to_vec();
    set_checksums(&mut front, ip_bytes);
    Some(ResetPackets {
        front,
        to_receiver: reset(source, destination, from, to, sequence.wrapping_add(half as u32), acknowledged),
        to_sender: reset(destination, source, to, from, acknowledged, sequence),
    })
}

/// A RST segment. `sequence` must be the sequence number that its receiver expects next.
fn reset(source: &[u8], destination: &[u8], from: &[u8], to: &[u8], sequence: u32, acknowledged: u32) -> Vec<u8> {
    let ip = [&[0x45, 0, 0, 0, 0, 0, 0x40, 0, 64, TCP, 0, 0], source, destination].concat();
    let numbers = [sequence.to_be_bytes(), acknowledged.to_be_bytes()].concat();
    let mut packet = [&ip, from, to, &numbers, &[0x50, RST | ACK, 0, 0, 0, 0, 0, 0]].concat();
    set_checksums(&mut packet, IP_BYTES);
    packet
}

/// Sets the length and the checksums.
fn set_checksums(packet: &mut [u8], ip_bytes: usize) {
    let whole = packet.len() as u16;
    packet[2..4].copy_from_slice(&whole.to_be_bytes());
    packet[10..12].fill(0);
    let check = checksum(&[&packet[..ip_bytes]]);
    packet[10..12].copy_from_slice(&check);
    packet[ip_bytes + 16..ip_bytes + 18].fill(0);
    let length = (whole - ip_bytes as u16).to_be_bytes();
    let check = checksum(&[&packet[12..20], &[0, TCP], &length, &packet[ip_bytes..]]);
    packet[ip_bytes + 16..ip_bytes + 18].copy_from_slice(&check);
}

/// The Internet checksum. All parts but the last have even lengths.
fn checksum(parts: &[&[u8]]) -> [u8; 2] {
    let message = parts.iter().flat_map(|part| part.chunks(2));
    let sum: u32 = message.map(|word| u32::from(word[0]) << 8 | u32::from(*word.get(1).unwrap_or(&0))).sum();
    let folded = (sum & 0xffff) + (sum >> 16);
    let folded = (folded & 0xffff) + (folded >> 16);
    (!(folded as u16)).to_be_bytes()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A segment from 10.77.0.1:5 to 10.77.0.2:6, with valid checksums.
    fn segment(flags: u8, data: &[u8]) -> Vec<u8> {
        let ip = [0x45, 0, 0, 0, 1, 2, 0x40, 0, 64, TCP, 0, 0, 10, 77, 0, 1, 10, 77, 0, 2];
        let tcp = [0, 5, 0, 6, 0xff, 0xff, 0xff, 0xff, 0, 0, 0, 9, 0x50, flags, 1, 0, 0, 0, 0, 0];
        let mut packet = [&ip[..], &tcp, data].concat();
        set_checksums(&mut packet, IP_BYTES);
        packet
    }

    fn is_valid(packet: &[u8]) -> bool {
        let length = (packet.len() as u16 - 20).to_be_bytes();
        u16::from_be_bytes([packet[2], packet[3]]) as usize == packet.len()
            && checksum(&[&packet[..20]]) == [0, 0]
            && checksum(&[&packet[12..20], &[0, TCP], &length, &packet[20..]]) == [0, 0]
    }

    #[test]
    fn half_arrives_and_both_ends_are_reset() {
        let packets = within(&segment(ACK | 8, b"abcde")).expect("it holds data");
        assert_eq!(packets.front, segment(ACK | 8, b"ab"));
        for packet in [&packets.front, &packets.to_receiver, &packets.to_sender] {
            assert!(is_valid(packet), "{packet:?}");
        }
        let fields = |packet: &[u8]| (packet[12..24].to_vec(), packet[24..28].to_vec(), packet[33]);
        let forth = vec![10, 77, 0, 1, 10, 77, 0, 2, 0, 5, 0, 6];
        // The sequence number wraps around after two bytes.
        assert_eq!(fields(&packets.to_receiver), (forth, vec![0, 0, 0, 1], RST | ACK));
        let back = vec![10, 77, 0, 2, 10, 77, 0, 1, 0, 6, 0, 5];
        assert_eq!(fields(&packets.to_sender), (back, vec![0, 0, 0, 9], RST | ACK));
    }

    #[test]
    fn only_data_segments_cause_a_reset() {
        for (flags, data) in [(ACK, &b""[..]), (ACK, b"a"), (SYN | ACK, b"ab"), (RST | ACK, b"ab"), (0, b"ab")] {
            assert_eq!(within(&segment(flags, data)), None, "{flags} {data:?}");
        }
        let whole = segment(ACK, b"abc");
        for length in 0..whole.len() {
            assert_eq!(within(&whole[..length]), None, "cut at {length}");
        }
        let mut other = whole.clone();
        other[9] = 17;
        assert_eq!(within(&other), None, "not TCP");
        let mut padded = whole.clone();
        padded.extend_from_slice(b"more");
        assert_eq!(within(&padded), within(&whole), "trailing bytes are ignored");
    }
}
